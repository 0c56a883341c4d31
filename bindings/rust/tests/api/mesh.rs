// SPDX-License-Identifier: Apache-2.0
//! Tickets, waits, conflicts and watches between nodes.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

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
    let lasting = Invite { role: Role::Reader, uses: 0, expires: Some(Invite::never()) };
    let b = node.join(&a.invite(lasting)?, None)?;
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

#[test]
#[allow(unsafe_code)]
fn a_watch_ignores_dropped_node_events() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let (mut watch, node) = (space.watch(WatchOptions::default())?, space.node().as_raw());
    for _ in 0..=sys::MESHSYNC_QUEUE_EVENTS_MAX {
        // SAFETY: the node is open.
        unsafe { sys::meshsync_node_alarm(node, c"test".as_ptr(), std::ptr::null_mut()) };
    }
    put(&space, "a", 1)?;
    assert_eq!(watch.next().unwrap()?.kind, EventKind::Put);
    Ok(())
}

#[test]
fn an_empty_version_cannot_be_awaited() -> Outcome {
    let ((_folder, space), empty) = (lab(offline())?, "".parse::<Version>()?);
    let invalid = |result| fails(result, ErrorKind::Invalid, "empty");
    invalid(space.wait(&empty, 0, Duration::ZERO));
    invalid(space.wait_agreed(&empty, 0, Duration::ZERO));
    invalid(space.wait_peer(&empty, space.node().id()?, Duration::ZERO));
    invalid(space.wait_files(&empty, 0, Duration::ZERO));
    Ok(space.wait(&space.version()?, 0, WAIT)?)
}

/// A process that writes a key, and then shares a folder until it is killed.
struct Owner(Child);

impl Owner {
    fn start(folder: &Folder, key: &str) -> Outcome<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["a_watch_resumes_with_the_next_owner", "--nocapture"]);
        command.env("MESHSYNC_TEST_KEY", key).env("MESHSYNC_TEST_FOLDER", &folder.0);
        let mut owner = Self(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?);
        let mut lines = BufReader::new(owner.0.stdout.as_mut().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().ends_with("ready")));
        Ok(owner)
    }

    fn run(key: &str) -> Outcome {
        let space = offline().open(std::env::var("MESHSYNC_TEST_FOLDER")?)?.space("lab")?;
        put(&space, key, 1)?;
        space.node().share()?;
        println!("ready");
        Ok(std::io::read_to_string(std::io::stdin()).map(drop)?)
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).ok();
    }
}

#[test]
fn a_watch_resumes_with_the_next_owner() -> Outcome {
    if let Ok(key) = std::env::var("MESHSYNC_TEST_KEY") {
        return Owner::run(&key);
    }
    let folder = folder();
    let first = Owner::start(&folder, "a")?;
    let space = offline().client().open(&folder.0)?.space("lab")?;
    let mut watch = space.watch(WatchOptions::default())?;
    put(&space, "b", 1)?;
    drop(first);
    assert_eq!(watch.next_timeout(WAIT)?.unwrap().path, Path::new("b"));
    assert!(watch.next_timeout(Duration::from_millis(80))?.is_none());
    fails(put(&space, "lost", 1), ErrorKind::Unreachable, "");
    drop(Owner::start(&folder, "c")?);
    let _last = Owner::start(&folder, "d")?;
    put(&space, "e", 1)?;
    for key in ["c", "d", "e"] {
        assert_eq!(watch.next_timeout(WAIT)?.unwrap().path, Path::new(key));
    }
    Ok(())
}
