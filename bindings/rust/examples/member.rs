// SPDX-License-Identifier: Apache-2.0
//! The Rust member of the mesh in tests/bindings/test_languages.py, which describes the requests.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use meshsync::{Node, Space, TableDefinition};
use serde::{Deserialize, Serialize};
use serde_json::json;

#[derive(Serialize, Deserialize)]
struct Reading {
    author: String,
    score: Option<f64>,
    vector: [f32; 2],
    at: SystemTime,
}

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const READINGS: TableDefinition<(String, u16), Reading> = TableDefinition::new("readings");
const WAIT: Duration = Duration::from_secs(300);

fn write(space: &Space) -> Result<String> {
    let txn = space.begin_write()?;
    let mut table = txn.open_table(READINGS)?;
    for (site, n) in (0..20).map(|n| ("Rust", n)).chain([("shared", 0u16)]) {
        let row = Reading {
            author: "Rust é".into(),
            score: (n % 2 == 1).then_some(f64::from(n) / 4.0),
            vector: [n.into(), -0.5],
            at: UNIX_EPOCH + Duration::from_micros(1_700_000_000_000_000 + u64::from(n)),
        };
        table.insert(&(site.into(), n), &row)?;
    }
    Ok(txn.commit()?.to_string())
}

fn read(space: &Space) -> Result<String> {
    let (snapshot, mut rows) = (space.begin_read()?, Vec::new());
    for item in snapshot.open_table(READINGS)?.iter() {
        let ((site, n), row) = item?;
        let at = row.at.duration_since(UNIX_EPOCH)?.as_micros();
        rows.push(json!([site, n, row.author, row.score, row.vector, at]));
    }
    Ok(json!({"digest": snapshot.digest()?.to_string(), "rows": rows}).to_string())
}

fn main() -> Result<()> {
    let node = Node::open(std::env::args().nth(1).ok_or("usage: member FOLDER")?)?;
    for line in std::io::stdin().lines() {
        let line = line?;
        match line.split_once(' ').unwrap_or((&line, "")) {
            ("join", ticket) => node.join(ticket, None)?.wait_synced(WAIT)?,
            ("dial", address) => node.add_peer(address)?,
            ("wait", version) => node.space("lab")?.wait(&version.parse()?, 0, WAIT)?,
            ("write", _) => print!("{}", write(&node.space("lab")?)?),
            _ => print!("{}", read(&node.space("lab")?)?),
        }
        println!();
    }
    Ok(node.close()?)
}
