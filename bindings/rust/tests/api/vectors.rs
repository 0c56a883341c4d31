// SPDX-License-Identifier: Apache-2.0
//! Runs bindings/vectors.json, the conformance cases that all bindings share.

use serde::{Serialize, Serializer};
use serde_json::{Value as Json, json};

use crate::*;

fn section(name: &str) -> Json {
    serde_json::from_str::<Json>(include_str!("../../../vectors.json")).unwrap()[name].take()
}

fn items(list: &Json) -> impl Iterator<Item = &Json> {
    list.as_array().into_iter().flatten()
}

fn cases(name: &str) -> Vec<Json> {
    section(name).as_array().unwrap().clone()
}

fn text(json: &Json) -> &str {
    json.as_str().unwrap()
}

fn hex(json: &Json) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&text(json)[at..at + 2], 16).unwrap();
    (0..text(json).len()).step_by(2).map(byte).collect()
}

fn part(json: &Json) -> Vec<u8> {
    match (json.as_str(), json["zeros"].as_u64()) {
        (Some(text), _) => text.into(),
        (_, Some(count)) => vec![0; count as usize],
        _ => hex(&json["bytes"]),
    }
}

fn typed(json: &Json) -> (&str, &Json) {
    json.as_object().unwrap().iter().map(|(kind, content)| (&**kind, content)).next().unwrap()
}

fn value(json: &Json) -> Value<'_> {
    match typed(json) {
        ("nil", _) => Value::Nil,
        ("bool", truth) => (truth == true).into(),
        ("int", digits) => Value::Int(text(digits).parse().unwrap()),
        ("float", real) => real.as_f64().unwrap_or_else(|| text(real).parse().unwrap()).into(),
        ("string" | "time", string) => text(string).into(),
        ("msgpack", packed) => Value::Msgpack(hex(packed).into()),
        ("array", array) => {
            let shape = items(&array["shape"]).map(|n| n.as_u64().unwrap()).collect();
            let array = Array { dtype: text(&array["kind"]).into(), shape, data: &part(array) };
            let value = Value::from_array(&array).unwrap();
            assert_eq!(value.to_array().unwrap(), array);
            value
        }
        _ => part(json).into(),
    }
}

fn definition(name: &str) -> CollectionDefinition<'_> {
    match text(&section("collections")[name]) {
        "register" => CollectionDefinition::registers(name),
        "counter" => CollectionDefinition::counters(name),
        "set" => CollectionDefinition::sets(name),
        _ => CollectionDefinition::maps(name),
    }
}

fn commit(space: &Space, ops: &Json) -> Result<Version> {
    let txn = space.begin_write()?;
    for op in items(ops) {
        let mut target = txn.open_collection(definition(text(&op["at"][0])))?;
        let path = Path(items(&op["at"]).skip(1).map(part).collect());
        let condition = if op["if"] == "absent" { Condition::Absent } else { Condition::Always };
        match text(&op["do"]) {
            "put" => target.insert_if(path, value(&op["value"]), condition),
            "delete" => target.remove(path),
            "add" => target.add(path, text(&op["number"]).parse().unwrap()),
            "set_add" => target.add_element(&path.0[0], part(&op["element"])),
            "set_remove" => target.remove_element(&path.0[0], part(&op["element"])),
            other => panic!("unknown op {other}"),
        }?;
    }
    txn.commit()
}

fn leaves<'t>(collection: &Collection<'t>, below: Path) -> Vec<(Path, Value<'t>)> {
    let children = collection.children(&below).map(Result::unwrap).flat_map(|(key, value)| {
        let path = Path([below.0.clone(), vec![key]].concat());
        if value == Value::Nested { leaves(collection, path) } else { vec![(path, value)] }
    });
    children.collect()
}

fn check_scan(collection: &Collection<'_>, scan: &Json) {
    use std::ops::Bound::*;
    let from = scan.get("from").map_or(Unbounded, |key| Included(part(key)));
    let until = scan.get("until").map_or(Unbounded, |key| Excluded(part(key)));
    let mut found = match scan.get("prefix") {
        Some(prefix) => keys(collection.prefix(part(prefix))),
        None if scan["descending"] == true => keys(collection.range((until, from)).rev()),
        None => keys(collection.range((from, until))),
    };
    found.truncate(scan["limit"].as_u64().unwrap_or(u64::MAX) as usize);
    assert_eq!(found, Vec::from_iter(items(&scan["keys"]).map(part)), "{scan}");
}

#[test]
fn scenarios() -> Outcome {
    for case in cases("stories") {
        let (_folder, space) = lab(offline())?;
        for step in items(&case["steps"]) {
            let error = commit(&space, &step["txn"]).err();
            let name = error.map(|error| format!("meshsync_e_{:?}", error.kind()).to_uppercase());
            assert_eq!(name.as_deref(), step["error"].as_str(), "{}", case["name"]);
        }
        for name in section("collections").as_object().unwrap().keys() {
            space.begin_write()?.open_collection(definition(name))?;
            let snapshot = space.begin_read()?;
            let collection = snapshot.open_collection(definition(name))?;
            let found = leaves(&collection, Path::default());
            assert_eq!(found.len(), items(&case["state"][name]).count(), "{}", case["name"]);
            for ((path, found), leaf) in found.into_iter().zip(items(&case["state"][name])) {
                let wanted = leaf.get("value").map_or(Value::Nil, value);
                let bits = |value: &Value<'_>| value.as_f64().ok().map(f64::to_bits);
                assert_eq!(path, Path(items(&leaf["at"]).map(part).collect()));
                assert!(found == wanted && bits(&found) == bits(&wanted), "{leaf}");
            }
            (items(&case["scans"]).filter(|scan| scan["in"] == *name))
                .for_each(|scan| check_scan(&collection, scan));
        }
    }
    Ok(())
}

/// Counts the days one year and one month at a time, as an independent oracle.
fn timestamp(iso: &str) -> Timestamp {
    let numbers = Vec::from_iter(iso.split(['-', 'T', ':', '.', '+']).flat_map(str::parse::<i64>));
    let [year, month, day, hour, minute, second, micros, ..] = numbers[..] else { panic!("{iso}") };
    let leap = |year: i64| i64::from(year % 4 == 0);
    let months = [31, 28 + leap(year), 31, 30, 31, 30, 31, 31, 30, 31, 30];
    let days: i64 = (1969..year)
        .map(|year| 365 + leap(year))
        .chain(months.into_iter().take(month as usize - 1))
        .sum();
    let seconds = (((days + day - 1) * 24 + hour) * 60 + minute) * 60 + second;
    let start = std::time::UNIX_EPOCH - Duration::from_secs(365 * 86_400);
    Timestamp(start + Duration::new(seconds as u64, micros as u32 * 1000))
}

struct Typed<'a>(&'a Json);

impl Serialize for Typed<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match typed(self.0) {
            ("list", list) => out.collect_seq(items(list).map(Typed)),
            ("map", map) => out.collect_map(items(map).map(|pair| (&pair[0], Typed(&pair[1])))),
            ("time", iso) => timestamp(text(iso)).serialize(out),
            _ => match value(self.0) {
                Value::Nil => out.serialize_none(),
                Value::Bool(truth) => out.serialize_bool(truth),
                Value::Int(number) => out.serialize_i64(number),
                Value::Float(real) => out.serialize_f64(real),
                Value::Str(text) => out.serialize_str(&text),
                Value::Bytes(data) => out.serialize_bytes(&data),
                array => array.to_array().unwrap().serialize(out),
            },
        }
    }
}

#[test]
fn packed_and_refused_values() -> Outcome {
    let (_folder, space) = lab(offline())?;
    for case in cases("packed") {
        put(&space, "a", Value::pack(&Typed(&case["value"]))?)?;
        let (stored, first) = (get(&space, "a")?.unwrap(), &case["value"]["list"][0]);
        assert_eq!(stored, Value::Msgpack(hex(&case["msgpack"]).into()));
        if let Some(iso) = first["time"].as_str() {
            assert_eq!(stored.unpack::<Vec<Timestamp>>()?, [timestamp(iso)]);
        } else if first.get("array").is_some() {
            assert_eq!(stored.unpack::<Vec<Array>>()?, [value(first).to_array()?]);
        }
    }
    for case in cases("refused") {
        fails(put(&space, "a", Value::Msgpack(hex(&case).into())), ErrorKind::Invalid, "");
    }
    Ok(())
}

/// Every prefix and many one-byte changes of each vector must decode or fail, but never panic.
#[test]
fn damaged_values() {
    for packed in cases("packed").iter().map(|case| hex(&case["msgpack"])) {
        for (at, byte) in (0..packed.len()).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
            for rest in [&packed[at + 1..], &[]] {
                let value = Value::Msgpack([&packed[..at], &[byte], rest].concat().into());
                let (times, arrays) =
                    (value.unpack::<[Timestamp; 1]>(), value.unpack::<[Array; 1]>());
                assert!(times.is_err() || arrays.is_err());
            }
        }
    }
}

#[derive(Debug, PartialEq, Serialize, serde::Deserialize)]
struct Row {
    x: Option<f64>,
    n: Option<i64>,
    name: Option<String>,
    late: Option<bool>,
    at: Option<Timestamp>,
    raw: Option<Vec<u8>>,
}

#[test]
fn rows() -> Outcome {
    for case in cases("rows") {
        let columns = Vec::from_iter(items(&case["columns"]).map(|c| (text(&c[0]), text(&c[1]))));
        let row: Row = Value::pack(&Vec::from_iter(items(&case["row"]).map(Typed)))?.unpack()?;
        let table = TableDefinition::<String, Row>::new("notes");

        let (_folder, space) = lab(offline())?;
        let txn = space.begin_write()?;
        txn.open_table(table.columns(&columns))?.insert("a", &row)?;
        txn.commit()?;
        let row = Row { x: row.x.map(|x| (x as f32).into()), ..row }; // The column is an f4.
        put(&space, "b", Value::Msgpack(hex(&case["msgpack"]).into()))?;
        assert_eq!(get(&space, "a")?, get(&space, "b")?);
        assert_eq!(space.begin_read()?.open_table(table)?.get("b")?.as_ref(), Some(&row));

        let (_folder, space) = lab(offline())?;
        let txn = space.begin_write()?;
        txn.open_collection(CollectionDefinition::registers("meshsync.schemas"))?
            .insert("notes", Value::pack(&json!({"columns": columns}))?)?;
        txn.commit()?;
        put(&space, "old", Value::Msgpack(hex(&case["0.2"]).into()))?;
        assert_eq!(space.begin_read()?.open_table(table)?.get("old")?, Some(row));
    }
    Ok(())
}
