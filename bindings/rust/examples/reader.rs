// SPDX-License-Identifier: Apache-2.0
//! The Rust reader of tests/bindings/test_one_answer.py, which describes its output.

use meshsync::{Node, TableDefinition};
use serde::{Deserialize, Serialize};
use serde_json::json;

#[derive(Serialize, Deserialize)]
struct Row {
    label: String,
    score: i64,
    stock: i64,
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let argument = |n| std::env::args().nth(n).ok_or("usage: reader FOLDER TABLE");
    let (node, name) = (Node::open(argument(1)?)?, argument(2)?);
    let snapshot = node.space("lab")?.begin_read()?;
    for item in snapshot.open_table(TableDefinition::<String, Row>::new(&name))?.iter() {
        let (key, row) = item?;
        println!("{}", json!([key, row.label, row.score, row.stock]));
    }
    Ok(())
}
