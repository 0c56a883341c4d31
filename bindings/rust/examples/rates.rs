// SPDX-License-Identifier: Apache-2.0
//! The Rust program of bench/bindings/rates.py, which describes the requests.

use meshsync::{CollectionDefinition, Node};

const ROWS: CollectionDefinition = CollectionDefinition::registers("rows");
const KEYS: usize = 50_000;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let keys: String = (0..KEYS).map(|i| format!("key {:012}", i * 7919 % KEYS)).collect();
    let value = [b'v'; 100];
    let folder = std::env::args().nth(1).ok_or("usage: rates FOLDER")?;
    let space = Node::builder().offline().open(folder)?.space("bench")?;
    space.begin_write()?.open_collection(ROWS)?;
    for request in std::io::stdin().lines() {
        let (request, mut total) = (request?, 0);
        if request == "put" {
            for batch in keys.as_bytes().chunks(1000 * 16) {
                let txn = space.begin_write()?;
                let mut rows = txn.open_collection(ROWS)?;
                for key in batch.chunks(16) {
                    rows.insert(key, &value)?;
                    total += value.len();
                }
                txn.commit()?;
            }
        } else if request == "get" {
            let snapshot = space.begin_read()?;
            let rows = snapshot.open_collection(ROWS)?;
            for key in keys.as_bytes().chunks(16) {
                total += rows.get(key)?.ok_or("a key is missing")?.as_bytes()?.len();
            }
        }
        println!("{total}");
    }
    Ok(())
}
