// SPDX-License-Identifier: Apache-2.0
//! Misuse that must not compile. test_rust.py demands exactly the errors in the comments.

use meshsync::*;

const NOTES: CollectionDefinition = CollectionDefinition::registers("notes");

fn value_after_its_snapshot(snapshot: ReadTransaction) {
    let value = snapshot.open_collection(NOTES).unwrap().get("a");
    drop(snapshot); // E0505
    drop(value);
}

fn scanned_value_after_its_snapshot(snapshot: ReadTransaction) {
    let item = snapshot.open_collection(NOTES).unwrap().iter().next();
    drop(snapshot); // E0505
    drop(item);
}

fn scan_during_a_commit(txn: WriteTransaction) {
    let notes = txn.open_collection(NOTES).unwrap();
    let _scan = notes.iter();
    std::thread::spawn(move || txn.commit()); // E0505
}

fn conflicts_after_their_snapshot(snapshot: ReadTransaction) {
    let _scan = snapshot.conflicts();
    drop(snapshot); // E0505
}

fn table_after_the_commit(txn: WriteTransaction) {
    let table = txn.open_table(TableDefinition::<i64, ()>::new("t")).unwrap();
    txn.commit(); // E0505
    table.get(&1);
}

fn scan_after_its_table(table: Table<i64, ()>) {
    let _scan = table.iter();
    drop(table); // E0505
}

fn array_after_its_value(value: Value) {
    let array = value.to_array();
    drop(value); // E0505
    drop(array);
}

fn use_after_the_end(node: Node, txn: WriteTransaction, file: FileWriter) {
    (node.close(), txn.commit(), file.finish());
    node.id(); // E0382
    txn.commit(); // E0382
    file.finish(); // E0382
}

fn write_to_a_snapshot(mut notes: Collection) {
    notes.insert("a", 1); // E0599
}

fn two_readers(watch: &Watch) {
    watch.next_timeout(Default::default()); // E0596
}

fn send(_: impl Send) {}

fn shared_snapshot(snapshot: &ReadTransaction) {
    send(snapshot); // E0277
}

fn shared_transaction(txn: &WriteTransaction) {
    send(txn); // E0277
}

fn sent_collection(notes: Collection) {
    send(notes); // E0277
}

fn sent_table(table: Table<i64, ()>) {
    send(table); // E0277
}

fn sent_scan(scan: Range<()>) {
    send(scan); // E0277
}

fn sent_conflicts(snapshot: ReadTransaction) {
    send(snapshot.conflicts()); // E0277
}

fn allowed(a: &Space, b: ReadTransaction, c: WriteTransaction, d: &Value, e: &Error, f: Watch) {
    send((a, b, c, d, e, f));
}

fn main() {}
