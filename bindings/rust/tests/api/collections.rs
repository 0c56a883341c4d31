// SPDX-License-Identifier: Apache-2.0
//! Transactions, ranges, tags and files on one node.

use std::io::{Read, Seek, SeekFrom, Write};
use std::ops::{Bound::*, RangeBounds};

use crate::*;

#[test]
fn ranges_agree_with_a_sorted_list() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let all: [&[u8]; 8] = [b"", b"\0", b"a", b"a\0", b"a\xff", b"b", b"\xff", b"\xff\xff"];
    let txn = space.begin_write()?;
    all.iter().try_for_each(|key| txn.open_collection(NOTES)?.insert(key, 1))?;
    txn.commit()?;
    let snapshot = space.begin_read()?;
    let notes = snapshot.open_collection(NOTES)?;
    let probes = || all.into_iter().chain([&b"aa"[..]]);
    let bounds = || probes().flat_map(|key| [Included(key), Excluded(key)]).chain([Unbounded]);
    for range in bounds().flat_map(|low| bounds().map(move |high| (low, high))) {
        for ends in [0, 0x1ff, 0x155, 0x0cc] {
            let mut wanted = all.iter().filter(|key| RangeBounds::<&[u8]>::contains(&range, *key));
            let mut found = notes.range::<&[u8]>(range).map(|item| item.unwrap().0);
            for step in 0..=all.len() {
                let (found, wanted) = match (ends >> step) & 1 {
                    0 => (found.next(), wanted.next()),
                    _ => (found.next_back(), wanted.next_back()),
                };
                assert_eq!(found.as_deref(), wanted.copied(), "{range:?}");
            }
        }
    }
    for prefix in probes() {
        let wanted = Vec::from_iter(all.into_iter().rev().filter(|key| key.starts_with(prefix)));
        assert_eq!(keys(notes.prefix(prefix).rev()), wanted);
    }
    assert_eq!((notes.len()?, notes.is_empty()?), (8, false));
    Ok(())
}

#[test]
fn a_transaction_reads_its_writes_in_new_collections() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let txn = space.begin_write()?;
    let mut notes = txn.open_collection(NOTES)?;
    let mut sets = txn.open_collection(CollectionDefinition::sets("sets"))?;
    let mut maps = txn.open_collection(CollectionDefinition::maps("maps"))?;
    let rows = TableDefinition::<u8, _>::new("rows").key(&[("id", "u1")]).columns(&[("x", "i8")]);
    txn.open_table(rows)?;
    notes.insert("a", 1)?;
    assert_eq!(notes.get("a")?, Some(1.into()));
    sets.add_element("a", "x")?;
    assert!(sets.has_element("a", "x")? && !sets.has_element("a", "y")?);
    maps.touch("empty")?;
    maps.add(("a", "b", "c"), 2)?;
    assert_eq!(maps.get("empty")?, Some(Value::Nested));
    assert_eq!(keys(maps.children(("a", "b"))), [b"c"]);
    let mut wider = txn.open_table(rows.columns(&[("x", "i8"), ("y", "i8")]))?;
    let row = serde_json::json!({"x": 1, "y": 2});
    wider.insert(&1, &row)?;
    assert_eq!(wider.iter().collect::<Result<Vec<_>>>()?, [(1, row)]);
    fails(txn.open_collection(CollectionDefinition::sets("late")), ErrorKind::State, "first read");
    assert_eq!(get(&space, "a")?, None);
    txn.commit()?;
    assert_eq!(space.collections()?, ["late", "maps", "notes", "rows", "sets"]);
    assert_eq!(space.begin_write()?.commit()?, space.version()?);
    Ok(())
}

#[test]
fn compare_and_swap_loses_no_update() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let increment = || {
        let txn = space.begin_write()?;
        let mut notes = txn.open_collection(NOTES)?;
        let seen = notes.entry("n")?;
        let n = seen.siblings.last().map_or(Ok(0), |last| last.value.as_i64())?;
        notes.insert_if("n", n + 1, Condition::Unchanged(&seen.context))?;
        txn.commit()
    };
    std::thread::scope(|threads| {
        for _ in 0..16 {
            threads.spawn(|| {
                while let Err(error) = increment() {
                    assert_eq!(error.kind(), ErrorKind::Conflict, "{error}");
                }
            });
        }
    });
    assert_eq!(get(&space, "n")?, Some(16.into()));
    Ok(())
}

#[test]
fn tags_and_expiry() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let version = put(&space, "a", "old")?;
    let txn = space.begin_write()?;
    txn.explain("a value that expires")?;
    txn.set_ttl(Some(Duration::ZERO))?;
    txn.open_collection(NOTES)?.insert("a", "new")?;
    txn.commit()?;
    std::thread::sleep(Duration::from_millis(50));
    assert_eq!(get(&space, "a")?, None);
    assert_eq!(space.tag("v1", Some(&version.to_string()), "note")?.warning, None);
    space.alias("best", "v1")?;
    assert_eq!(space.begin_read_at("best")?.open_collection(NOTES)?.get("a")?, Some("old".into()));
    let tags = space.tags()?;
    assert_eq!((tags.len(), tags[0].target.as_deref(), &*tags[1].note), (2, Some("v1"), "note"));
    space.delete_tag("best")?;
    fails(space.begin_read_at("best"), ErrorKind::NotFound, "best");
    Ok(())
}

#[test]
fn files_agree_with_a_cursor() -> Outcome {
    let (folder, space) = lab(offline())?;
    for size in [0, 100, 300_000] {
        let mut model = std::io::Cursor::new(Vec::from_iter((0..size).map(|n| (n % 251) as u8)));
        let mut writer = space.create_file()?;
        writer.write_all(model.get_ref())?;
        space.save_file(&writer.finish()?, folder.0.join("copy"))?;
        let mut file = space.open_file(&space.add_file(folder.0.join("copy"))?)?;
        use SeekFrom::*;
        for to in [Start(0), End(-7), Current(-50), End(9), End(-400_000), Start(u64::MAX)] {
            assert_eq!(file.seek(to).ok(), model.seek(to).ok());
            let (mut found, mut wanted) = (Vec::new(), Vec::new());
            assert_eq!(file.read(&mut [])?, 0);
            assert_eq!(file.read_to_end(&mut found)?, model.read_to_end(&mut wanted)?);
            assert!(found == wanted);
        }
    }
    Ok(())
}

#[test]
fn bad_input_is_refused() -> Outcome {
    use ErrorKind::*;
    let (folder, space) = lab(offline())?;
    fails(space.begin_read()?.open_collection(NOTES), NotFound, "notes");
    fails(space.node().space("a\0b"), Invalid, "zero byte");
    fails(space.node().join("nonsense", None), Invalid, "ticket");
    fails("?".parse::<Version>(), Invalid, "");
    fails(offline().option("colour", 1).open(&folder.0), NotFound, "colour");
    fails(offline().secret(&[1; 4097]).open(&folder.0), Limit, "4096");
    fails(put(&space, "a", Value::Nested), Invalid, "");
    fails(get(&space, &"k".repeat(500)), Limit, "480");
    fails(space.begin_read()?.open_collection(NOTES)?.get(Path::default()), Invalid, "");
    fails(space.begin_write()?.open_collection(CollectionDefinition::sets("notes")), Type, "notes");
    fails(Value::Int(1).as_str(), Type, "Str");
    fails(Value::from_array(&Array { dtype: "f4".into(), shape: vec![9], data: &[] }), Invalid, "");
    space.node().share()?;
    put(&offline().client().open(&folder.0)?.space("lab")?, "a", 1)?;
    let reader = offline().read_only().open(&folder.0)?.space("lab")?;
    assert_eq!(get(&reader, "a")?, Some(1.into()));
    fails(reader.begin_write(), ReadOnly, "");
    let mut watch = reader.watch(WatchOptions::default())?;
    put(&space, "b", 1)?;
    assert_eq!(watch.next_timeout(WAIT)?.unwrap().path, Path::new("b"));
    Ok(())
}

#[test]
fn rules_and_delete_guards_apply() -> Outcome {
    let (folder, space) = lab(offline())?;
    space.node().share()?;
    (-1..4).try_for_each(|n| put(&space, &n.to_string(), n).map(drop))?;
    std::fs::write(folder.0.join("rules.json"), r#"{"minimum": 0}"#)?;
    meshnode(&folder, "rules lab notes rules.json --force")?;
    assert_eq!((get(&space, "-1")?, get(&space, "1")?), (None, Some(1.into())));
    fails(put(&space, "a", -4), ErrorKind::Refused, "minimum");

    meshnode(&folder, "collection lab notes --guard 1")?;
    let clear = |txn: WriteTransaction| {
        (0..4).try_for_each(|n| txn.open_collection(NOTES)?.remove(n.to_string()))?;
        txn.commit()
    };
    fails(clear(space.begin_write()?), ErrorKind::Refused, "");
    let mut txn = space.begin_write()?;
    txn.allow_mass_delete();
    clear(txn)?;
    assert!(space.begin_read()?.open_collection(NOTES)?.is_empty()?);
    Ok(())
}

#[test]
fn the_events_of_an_erasure_have_no_values() -> Outcome {
    let (folder, space) = lab(offline())?;
    space.node().share()?;
    put(&space, "k", 1)?;
    let mut watch = space.watch(WatchOptions::default())?;
    meshnode(&folder, "erase lab notes k")?;
    for kind in [EventKind::Delete, EventKind::Clear] {
        let event = watch.next_timeout(WAIT)?.unwrap();
        assert_eq!((event.kind, event.value), (kind, Value::Nil));
    }
    Ok(())
}

#[test]
fn reads_check_the_declared_type() -> Outcome {
    use CollectionDefinition as C;
    let (_folder, space) = lab(offline())?;
    let txn = space.begin_write()?;
    txn.open_collection(C::registers("registers"))?.insert("k", 1)?;
    txn.open_collection(C::counters("counters"))?.add("k", 1)?;
    txn.open_collection(C::sets("sets"))?.add_element("k", "x")?;
    txn.open_collection(C::maps("maps"))?.insert(("k", "x"), 1)?;
    txn.open_collection(C::sets("sets"))?.touch("empty")?;
    let version = txn.commit()?.to_string();
    put(&space, "later", 1)?;
    for snapshot in [space.begin_read()?, space.begin_read_at(&version)?] {
        for (right, name) in ["registers", "counters", "sets", "maps"].into_iter().enumerate() {
            let mut all = vec![C::registers(name), C::counters(name), C::sets(name), C::maps(name)];
            snapshot.open_collection(all.remove(right))?;
            for wrong in all {
                fails(snapshot.open_collection(wrong), ErrorKind::Type, &format!("holds {name}"));
            }
        }
    }
    Ok(())
}
