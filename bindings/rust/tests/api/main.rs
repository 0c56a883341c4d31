// SPDX-License-Identifier: Apache-2.0
//! Tests the safe API on real nodes. One program links faster than several.
#![deny(unsafe_code)]

mod buffered;
mod collections;
mod lifetimes;
mod mesh;
mod nested;
mod omitted;
mod round_trip;
mod structs;
mod tables;
mod transactions;
mod vectors;
mod versions;

use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use meshsync::*;

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

const NOTES: CollectionDefinition = CollectionDefinition::registers("notes");
const WAIT: Duration = Duration::from_secs(300);

struct Folder(PathBuf);

impl Drop for Folder {
    fn drop(&mut self) {
        std::fs::remove_dir_all(&self.0).ok();
    }
}

fn folder() -> Folder {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let (process, count) = (std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
    Folder(std::env::temp_dir().join(format!("meshsync-rust-{process}-{count}")))
}

/// Valgrind refuses the default map size, and can be slower than the default expiry.
fn offline() -> Builder<'static> {
    Node::builder().offline().option("store_map_bytes", "256MiB").option("snapshot_ms_max", "1h")
}

fn lab(builder: Builder<'_>) -> Result<(Folder, Space)> {
    let folder = folder();
    let space = builder.open(&folder.0)?.space("lab")?;
    Ok((folder, space))
}

fn put<'v>(space: &Space, key: &str, value: impl Into<Value<'v>>) -> Result<Version> {
    let txn = space.begin_write()?;
    txn.open_collection(NOTES)?.insert(key, value)?;
    txn.commit()
}

fn get(space: &Space, key: &str) -> Result<Option<Value<'static>>> {
    Ok(space.begin_read()?.open_collection(NOTES)?.get(key)?.map(Value::into_owned))
}

/// Runs a command on a node that shares its folder.
fn meshnode(folder: &Folder, line: &str) -> Outcome {
    meshnode_exits(0, folder, line)
}

fn meshnode_exits(code: i32, folder: &Folder, line: &str) -> Outcome {
    let mut command =
        std::process::Command::new(std::env::var("MESHNODE").unwrap_or("meshnode".into()));
    let done = command.current_dir(&folder.0).args(["-d", "."]).args(line.split(' ')).output()?;
    assert_eq!(done.status.code(), Some(code), "{line}: {done:?}");
    Ok(())
}

fn keys<K, V>(items: impl Iterator<Item = Result<(K, V)>>) -> Vec<K> {
    items.map(|item| item.unwrap().0).collect()
}

#[track_caller]
fn fails<T>(result: Result<T>, kind: ErrorKind, words: &str) {
    let error = result.err().expect("the call must fail");
    assert!(error.kind() == kind && error.to_string().contains(words), "{error:?}");
}
