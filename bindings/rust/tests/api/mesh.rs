// SPDX-License-Identifier: Apache-2.0
//! Tickets, waits, conflicts and watches between nodes.

use crate::{tables::One, *};

const ROWS: TableDefinition<i64, One<i64>> =
    TableDefinition::new("rows").key(&[("id", "i8")]).columns(&[("x", "i8")]);

fn connect(a: &Space, b: &Space) -> Result<()> {
    a.node().start()?;
    b.node().start()?;
    b.node().add_peer(&a.node().listen("127.0.0.1:0")?)?;
    b.wait_synced(WAIT)
}

#[test]
fn concurrent_writes_are_siblings_until_resolved() -> Outcome {
    let ((_folder, a), other) = (lab(offline())?, folder());
    let b = offline().open(&other.0)?.join(&a.invite(Invite::default())?, Some("copy"))?;
    let best = NOTES.view(View::Max);
    for (space, x) in [(&a, 2), (&b, 1)] {
        let txn = space.begin_write()?;
        txn.open_collection(best)?.insert("best", x)?;
        txn.open_table(ROWS)?.insert(&7, &One { x })?;
        txn.commit()?;
    }
    fails(a.wait(&b.version()?, 0, Duration::ZERO), ErrorKind::Timeout, "");
    let mut events = a.node().events()?.map(Result::unwrap);
    let mut watch = a.watch(WatchOptions { collection: Some("rows"), ..Default::default() })?;
    connect(&a, &b)?;
    a.wait(&b.version()?, 1, Duration::MAX)?;
    let peer = b.node().id()?;
    assert_eq!(events.find(|event| event.kind == EventKind::PeerUp).unwrap().device, peer);

    let snapshot = a.begin_read()?;
    assert_eq!(snapshot.open_collection(best)?.get("best")?, Some(2.into()));
    let mut conflicts = snapshot.conflicts()?.collect::<Result<Vec<_>>>()?;
    conflicts.sort();
    let (rows, event) = (snapshot.open_table(ROWS)?, watch.next().unwrap()?);
    assert_eq!((rows.decode_key(&event.path)?, rows.decode(&event.path, &event.value)?.x), (7, 1));
    assert_eq!((event.local, event.device, &*event.space), (false, peer, "lab"));
    assert_eq!(conflicts, [("notes".into(), Path::new("best")), ("rows".into(), event.path)]);

    let seen = rows.entry(&7)?;
    let sum = One { x: seen.siblings.iter().map(|sibling| sibling.value.x).sum() };
    let txn = a.begin_write()?;
    txn.open_table(ROWS)?.insert_if(&7, &sum, Condition::Superseding(&seen.context))?;
    let version = txn.commit()?;
    a.wait_peer(&version, peer, WAIT)?;
    b.wait_agreed(&version, 1, WAIT)?;
    assert_eq!(b.begin_read()?.open_table(ROWS)?.get(&7)?, Some(One { x: 3 }));
    assert_eq!(keys(b.begin_read()?.conflicts()?), ["notes"]);
    assert_eq!(a.digest()?, b.digest()?);
    assert!(a.node().peers()?.iter().any(|one| one.id == Some(peer)));
    assert_eq!(b.node().spaces()?[0].name(), "copy");
    Ok(())
}

#[test]
fn a_reader_gets_files_but_cannot_write() -> Outcome {
    let ((_folder, a), other) = (lab(offline())?, folder());
    let node = offline().open(&other.0)?;
    let expired = a.invite(Invite { expires: Some(std::time::UNIX_EPOCH), ..Default::default() });
    fails(expired.and_then(|ticket| node.join(&ticket, None)), ErrorKind::Invalid, "expire");
    let b = node.join(&a.invite(Invite { role: Role::Reader, ..Default::default() })?, None)?;
    let (mut file, text) = (a.create_file()?, "weights ".repeat(9000));
    std::io::copy(&mut text.as_bytes(), &mut file)?;
    let version = put(&a, "model", file.finish()?)?;
    connect(&a, &b)?;
    b.wait_files(&version, 0, WAIT)?;
    drop(a);
    assert!(std::io::read_to_string(b.open_file(get(&b, "model")?.unwrap().as_file()?)?)? == text);
    fails(put(&b, "a", 1), ErrorKind::Refused, "");
    Ok(())
}

#[test]
fn a_watch_resumes_and_stops() -> Outcome {
    let (_folder, space) = lab(offline())?;
    put(&space, "a0", 0)?;
    let start = space.begin_read()?.cursor()?;
    ["a1", "b", "a2"].iter().try_for_each(|key| put(&space, key, 0).map(drop))?;
    let watch = |from| space.watch(WatchOptions { from, prefix: b"a", ..Default::default() });
    assert_eq!(watch(Some(Cursor::default()))?.next().unwrap()?.path, Path::new("a0"));
    let event = watch(Some(start))?.next().unwrap()?;
    assert_eq!(event.path, Path::new("a1"));
    assert_eq!(
        watch(event.cursor.to_string().parse().ok())?.next().unwrap()?.path,
        Path::new("a2")
    );
    let mut idle = watch(None)?;
    assert!(idle.next_timeout(Duration::from_millis(1))?.is_none());
    let (stopper, thread) = (idle.stopper(), std::thread::spawn(move || idle.count()));
    stopper.stop();
    assert_eq!(thread.join().unwrap(), 0);
    stopper.stop();
    Ok(())
}
