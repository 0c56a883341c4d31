// SPDX-License-Identifier: Apache-2.0
//! Handles and borrowed values stay valid in whatever order safe code drops or leaks their owners.
//! These tests also run under Valgrind.

use std::{borrow::Cow, cell::RefCell, mem, panic, thread};

use serde_json::{Value as Json, json};

use crate::{tables::One, *};

const ROWS: TableDefinition<String, Json> =
    TableDefinition::new("rows").columns(&[("x", "str"), ("y", "str")]);

#[test]
fn each_handle_keeps_its_node_open() -> Outcome {
    type Open = fn(&Space) -> Result<Box<dyn Send>>;
    let holders: [Open; 5] = [
        |space| Ok(Box::new(space.begin_read()?)),
        |space| Ok(Box::new(space.begin_write()?)),
        |space| Ok(Box::new(space.watch(WatchOptions::default())?)),
        |space| Ok(Box::new(space.create_file()?)),
        |space| Ok(Box::new(space.open_file(&space.create_file()?.finish()?)?)),
    ];
    let folder = folder();
    for open in holders {
        let node = offline().open(&folder.0)?;
        let holder = open(&node.space("lab")?)?;
        fails(node.close(), ErrorKind::Busy, "in use");
        fails(offline().open(&folder.0), ErrorKind::StoreLocked, "Builder::client");
        thread::spawn(|| drop(holder)).join().unwrap();
    }
    Ok(offline().open(&folder.0)?.close()?)
}

#[test]
fn borrowed_values_outlast_the_snapshot_limit_and_flushes() -> Outcome {
    let builder = offline().option("snapshot_ms_max", 20).option("memtable_bytes_max", "1MiB");
    let (_folder, space) = lab(builder)?;
    put(&space, "a", vec![1; 9000])?;
    put(&space, "b", "small")?;
    let snapshot = space.begin_read()?;
    let notes = snapshot.open_collection(NOTES)?;
    let (large, all) = (notes.get("a")?.unwrap(), notes.iter().collect::<Result<Vec<_>>>()?);
    assert!(matches!(large, Value::Bytes(Cow::Borrowed(_))));
    thread::sleep(Duration::from_millis(50));
    for round in 2..8 {
        assert_eq!(notes.len()?, 2);
        put(&space, "a", vec![round; 400_000])?;
    }
    drop(space);
    assert!(large.as_bytes()? == [1; 9000] && all[0].1 == large && all[1].1 == "small".into());
    Ok(())
}

#[test]
fn leaked_scans_and_writes_during_a_scan() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let txn = space.begin_write()?;
    let (mut notes, again) = (txn.open_collection(NOTES)?, txn.open_collection(NOTES)?);
    (0..50).try_for_each(|key| notes.insert([key], "first"))?;
    let first = notes.get([0])?;
    for item in again.iter() {
        notes.insert(item?.0, vec![0; 2000])?;
    }
    assert_eq!(first, Some("first".into()));
    let mut scan = again.iter();
    assert_eq!(scan.next_back().unwrap()?.1, vec![0; 2000].into());
    mem::forget(scan);
    txn.commit()?;
    let snapshot = space.begin_read()?;
    mem::forget(snapshot.conflicts()?);
    let node = space.node().clone();
    drop((snapshot, space));
    Ok(node.close()?)
}

#[test]
fn a_commit_combines_rows_after_its_table_was_dropped() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let (first, second) = (space.begin_write()?, space.begin_write()?);
    first.open_table(ROWS)?.update("k", &json!({"x": "1"}))?;
    second.open_table(ROWS)?.update("k", &json!({"y": "2"}))?;
    first.commit()?;
    thread::spawn(|| second.commit()).join().unwrap()?;
    assert_eq!(space.begin_read()?.open_table(ROWS)?.get("k")?, Some(json!({"x": "1", "y": "2"})));
    Ok(())
}

thread_local!(static HOOK: RefCell<Option<Box<dyn FnOnce()>>> = RefCell::default());

/// Runs the hook in the middle of a row's conversion.
#[derive(serde::Serialize)]
struct Hooked(String);

impl<'de> serde::Deserialize<'de> for Hooked {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        HOOK.take().into_iter().for_each(|hook| hook());
        String::deserialize(from).map(Self)
    }
}

#[test]
fn a_conversion_may_panic_or_use_its_table() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let hooked = TableDefinition::<String, One<Hooked>>::new("rows");
    let fill = || -> Result<_> {
        let txn = space.begin_write()?;
        ["a", "b"].iter().try_for_each(|x| txn.open_table(ROWS)?.insert(*x, &json!({"x": x})))?;
        Ok(txn)
    };
    HOOK.set(Some(Box::new(|| panic::resume_unwind(Box::new(())))));
    assert!(panic::catch_unwind(|| fill()?.open_table(hooked).map(|t| t.iter().count())).is_err());
    assert!(space.begin_read()?.open_table(ROWS)?.is_empty()?);

    let table = &*Box::leak(Box::new(Box::leak(Box::new(fill()?)).open_table(hooked)?));
    drop(space);
    HOOK.set(Some(Box::new(|| assert_eq!(table.get("b").unwrap().unwrap().x.0, "b"))));
    assert_eq!(table.get("a")?.unwrap().x.0, "a");
    Ok(())
}

#[test]
fn a_thread_local_may_use_rows_in_its_destructor() -> Outcome {
    struct Flush(Space);
    impl Drop for Flush {
        fn drop(&mut self) {
            put(&self.0, "last", Value::pack(&1).unwrap().unpack::<i64>().unwrap()).unwrap();
        }
    }
    thread_local!(static FLUSH: RefCell<Option<Flush>> = RefCell::default());
    let (_folder, space) = lab(offline())?;
    let flush = Flush(space.clone());
    // Thread-locals are destroyed in reverse order of their first use.
    let work = || {
        FLUSH.set(Some(flush));
        Value::pack(&1)?.unpack::<i64>()
    };
    thread::spawn(work).join().unwrap()?;
    assert_eq!(get(&space, "last")?, Some(1.into()));
    Ok(())
}

#[test]
fn an_encrypted_node_reads_more_than_it_can_pin() -> Outcome {
    let builder = offline().secret(&[7; 32]).option("cost", 2).option("pinned_bytes_max", "1MiB");
    let (folder, space) = lab(builder.clone())?;
    let txn = space.begin_write()?;
    (0..200).try_for_each(|n| txn.open_collection(NOTES)?.insert([n], vec![n; 10_000]))?;
    txn.commit()?;
    drop(space);
    fails(offline().secret(&[8; 32]).open(&folder.0), ErrorKind::Secret, "");
    fails(offline().open(&folder.0), ErrorKind::Secret, "Builder::secret");
    let (plain, space) = lab(offline())?;
    drop(space);
    fails(offline().secret(&[8; 32]).open(&plain.0), ErrorKind::State, "meshnode encrypt");
    let snapshot = builder.open(&folder.0)?.space("lab")?.begin_read()?;
    let notes = snapshot.open_collection(NOTES)?;
    let all = notes.iter().collect::<Result<Vec<_>>>()?;
    assert_eq!(all.len(), 200);
    for (key, value) in all {
        assert!(value.as_bytes()? == [key[0]; 10_000] && notes.get(key)? == Some(value));
    }
    Ok(())
}

#[test]
fn another_process_cannot_change_borrowed_bytes() -> Outcome {
    let (folder, space) = lab(offline())?;
    put(&space, "flushed", vec![1; 9000])?;
    drop(space);
    let space = offline().open(&folder.0)?.space("lab")?;
    space.node().share()?;
    put(&space, "recent", vec![1; 9000])?;
    let reader = offline().read_only().open(&folder.0)?.space("lab")?;
    let (snapshots, mut values) = ([space.begin_read()?, reader.begin_read()?], Vec::new());
    for snapshot in &snapshots {
        values.extend(snapshot.open_collection(NOTES)?.iter().map(|item| item.unwrap().1));
    }
    // The erasure stays unfinished while the snapshots are open.
    for (code, line) in
        [(1, "erase lab notes flushed recent"), (0, "space leave lab --erase --force")]
    {
        meshnode_exits(code, &folder, line)?;
        assert!(values == vec![Value::from(&[1; 9000]); 4], "{line}");
    }
    assert!(space.begin_read().is_err());
    Ok(())
}
