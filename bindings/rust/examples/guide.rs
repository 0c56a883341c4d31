// SPDX-License-Identifier: Apache-2.0
// Replicates a row, a counter and a file between two nodes in the current folder.
use std::io::{Seek, SeekFrom, Write};
use std::time::Duration;

use meshsync::{CollectionDefinition, Invite, Node, TableDefinition, WatchOptions};
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
struct Image {
    label: Option<String>,
    embedding: [f32; 2],
}

const IMAGES: TableDefinition<i64, Image> = TableDefinition::new("images")
    .key(&[("id", "i8")])
    .columns(&[("label", "str"), ("embedding", "f4[2]")]);
const RUNS: CollectionDefinition = CollectionDefinition::counters("runs");
const MODELS: CollectionDefinition = CollectionDefinition::registers("models");

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let (server, device) = (Node::open("server")?, Node::open("device")?);
    device.add_peer(&server.listen("127.0.0.1:0")?)?;
    let lab = server.space("lab")?;
    let replica = match device.find_space("lab")? {
        Some(space) => space,
        None => device.join(&lab.invite(Invite::default())?, None)?,
    };
    let watch = replica.watch(WatchOptions { collection: Some("runs"), ..Default::default() })?;

    let mut model = lab.create_file()?;
    model.write_all(b"header weights")?;
    let image = Image { label: Some("cat".into()), embedding: [0.5, 1.0] };
    let txn = lab.begin_write()?;
    txn.open_table(IMAGES)?.insert(&7, &image)?;
    txn.open_collection(RUNS)?.add("total", 1)?;
    txn.open_collection(MODELS)?.insert("latest", model.finish()?)?;
    let version = txn.commit()?;

    replica.wait(&version, 0, Duration::from_secs(120))?;
    let snapshot = replica.begin_read()?;
    for row in snapshot.open_table(IMAGES)?.range(0..10)? {
        println!("{:?}", row?);
    }
    let latest = snapshot.open_collection(MODELS)?.get("latest")?.ok_or("no model")?;
    let mut file = replica.open_file(latest.as_file()?)?;
    file.seek(SeekFrom::Start(7))?;
    println!("{}", std::io::read_to_string(file)?);
    for event in watch.take(1) {
        println!("runs grew by {}", event?.value.as_i64()?);
    }
    Ok(())
}
