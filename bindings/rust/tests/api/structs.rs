// SPDX-License-Identifier: Apache-2.0
//! Keys, key fields and serde's attributes read back, and the remedies that errors name work.

use std::collections::{BTreeMap, HashSet};
use std::fmt::Debug;

use chrono::NaiveDateTime;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value as Json, json};

use crate::tables::{One, through};
use crate::*;
use ErrorKind::Type;

type Columns<'a> = &'a [(&'a str, &'a str)];

/// Writes each row over the one before, in a table stored by row and in one stored by column.
pub fn same<K, R>(key_columns: Columns<'_>, columns: Columns<'_>, key: K, rows: &[R]) -> Result<()>
where
    K: Serialize + DeserializeOwned + Debug,
    R: Serialize + DeserializeOwned + Debug,
{
    let (_folder, space) = lab(offline())?;
    for table in [TableDefinition::<K, R>::new("a"), TableDefinition::new("b").by_column()] {
        let txn = space.begin_write()?;
        let mut table = txn.open_table(table.key(key_columns).columns(columns))?;
        for row in rows {
            table.insert(&key, row)?;
            assert_eq!(
                format!("{:?}", Vec::from_iter(table.iter())),
                format!("[Ok(({key:?}, {row:?}))]")
            );
        }
    }
    Ok(())
}

pub fn same_rows<R: Serialize + DeserializeOwned + Debug>(
    columns: Columns<'_>,
    rows: &[R],
) -> Result<()> {
    same(&[], columns, "k".to_string(), rows)
}

#[test]
fn keys_and_key_fields() -> Outcome {
    #[derive(Clone, Copy, Debug, Serialize, Deserialize)]
    struct Key {
        id: i64,
        at: NaiveDateTime,
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct Flat {
        #[serde(skip_serializing_if = "Option::is_none")]
        id: Option<i64>,
        #[serde(flatten)]
        rest: BTreeMap<String, Json>,
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct Named {
        key: uuid::Uuid,
        n: u128,
    }
    let (typed, n) = ([("id", "i8"), ("at", "time")], [("n", "i8")]);
    let key = Key { id: 7, at: "2026-01-02T03:04:05".parse().unwrap() };
    same(&typed, &n, key, &[key])?;
    fails(same(&typed, &n, key, &[Key { id: 8, ..key }]), Type, "differs from the key");
    fails(same(&[typed[1], typed[0]], &n, key, &[key]), Type, "in this order");
    same(&typed, &n, key, &[Flat { id: Some(7), rest: [("n".into(), json!(1))].into() }])?;
    same(&[("x", "i8")], &n, One { x: 1i64 }, &[One { x: 1i64 }])?;
    let key = uuid::Uuid::max();
    Ok(same(&[], &[("n", "bytes")], key, &[Named { key, n: u128::MAX - 1 }])?)
}

#[test]
fn enums_as_rows() -> Outcome {
    macro_rules! check {
        ($columns:expr, $($attribute:tt)*) => {{
            #[derive(Debug, Serialize, Deserialize)]
            #[serde(deny_unknown_fields, $($attribute)*)]
            enum Row { A { a: i64 }, B { b: Option<i64> } }
            same_rows(&$columns, &[Row::A { a: 1 }, Row::B { b: Some(2) }, Row::B { b: None }])?;
        }};
    }
    check!([("a", "json"), ("b", "json")], rename_all = "lowercase");
    check!([("a", "i8"), ("b", "i8"), ("t", "str")], tag = "t");
    check!([("c", "json"), ("t", "str"), ("other", "i8")], tag = "t", content = "c");
    check!([("a", "i8"), ("b", "i8")], untagged);

    #[derive(Debug, Serialize, Deserialize)]
    enum State {
        Off,
        Level(i64),
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        state: State,
    }
    let columns = [("Level", "i8"), ("Off", "json")];
    same_rows(&columns, &[Flat { state: State::Level(1) }])?;
    fails(same_rows(&columns, &[Flat { state: State::Off }]), Type, "serde tag");
    Ok(())
}

#[test]
fn fields_may_be_added_and_renamed() -> Outcome {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct New {
        #[serde(alias = "old")]
        name: String,
        #[serde(alias = "was")]
        x: Option<i64>,
        #[serde(default = "three")]
        tries: u8,
        #[serde(skip)]
        cache: u8,
    }
    fn three() -> u8 {
        3
    }
    let (_folder, space) = lab(offline())?;
    let txn = space.begin_write()?;
    let mut old = txn.open_table(
        TableDefinition::<String, Json>::new("t").columns(&[("old", "str"), ("was", "i8")]),
    )?;
    let columns = [("name", "str"), ("x", "i8"), ("tries", "u1")];
    let mut new = txn.open_table(TableDefinition::<String, New>::new("t").columns(&columns))?;
    let row = |name: &str, x| New { name: name.into(), x, tries: 3, cache: 0 };
    old.insert("k", &json!({"old": "a"}))?;
    assert_eq!(new.get("k")?, Some(row("a", None)));
    old.update("k", &json!({"was": 1}))?;
    for key in ["k", "fresh"] {
        new.insert(key, &row("b", Some(2)))?;
        assert_eq!(new.get(key)?, Some(row("b", Some(2))));
    }
    new.update("k", &One { x: Some(None::<i64>) })?;
    fails(new.get("k"), Type, "clear the old cell with update()");
    new.update("k", &json!({"was": null}))?;
    assert_eq!(new.get("k")?, Some(row("b", None)));
    Ok(())
}

#[test]
#[cfg(more_crates)]
fn raw_json_keeps_its_text() -> Outcome {
    type Raw = Box<serde_json::value::RawValue>;
    let x: Raw = serde_json::from_str("[100000000000000000001]")?;
    assert_eq!(Value::pack(&x)?.unpack::<Raw>()?.get(), x.get());
    Ok(same_rows(&[("x", "json")], &[One { x }])?)
}

#[test]
fn times_are_stored_in_the_form_that_all_languages_read() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let span = chrono::TimeDelta::milliseconds(-1500);
    assert_eq!(through::<Json>(&space, "duration", span)?, "-PT1.5S");
    assert_eq!(through::<Json>(&space, "duration", json!("-1.500000000"))?, "-PT1.5S");
    let noon = json!("2026-01-02 12:00:00.0 +00:00:00");
    assert_eq!(through::<Json>(&space, "time", noon)?, "2026-01-02T12:00:00Z");
    Ok(())
}

#[test]
fn no_read_takes_part_of_a_value() -> Outcome {
    let (_folder, space) = lab(offline())?;
    #[cfg(more_crates)]
    fails(through::<jiff::civil::Date>(&space, "time", json!("2026-01-02T03:00Z")), Type, "part");
    fails(through::<i64>(&space, "f8", json!(1.5)), Type, "\"x\"");
    fails(through::<i64>(&space, "decimal(9,2)", json!(1.5)), Type, "\"x\"");
    fails(through::<f32>(&space, "decimal(30,2)", json!("9007199254740992.5")), Type, "\"x\"");
    Ok(())
}

#[test]
fn an_insert_refuses_any_change_but_rounding() -> Outcome {
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Row {
        x: f64,
        at: chrono::DateTime<chrono::FixedOffset>,
        #[serde(skip_serializing_if = "HashSet::is_empty")]
        tags: HashSet<u8>,
    }
    const BARE: TableDefinition<String, Row> = TableDefinition::new("t");
    let definition = BARE.columns(&[("x", "f4"), ("at", "time"), ("tags", "bytes")]);
    let (folder, space) = lab(offline())?;
    space.node().share()?;
    for space in [&space, &offline().client().open(&folder.0)?.space("lab")?] {
        let txn = space.begin_write()?;
        let mut table = txn.open_table(definition)?;
        let row = Row { x: f64::NAN, at: Default::default(), tags: (0..20).collect() };
        table.insert("k", &row)?;
        let at = "2026-01-02T03:04:05+02:00".parse().unwrap();
        table.insert("k", &Row { x: 0.1, ..row.clone() })?;
        fails(table.insert("k", &Row { at, ..row.clone() }), Type, "\"at\"");
        table.insert("empty", &Row { tags: [].into(), ..row })?;
        assert!(table.get("empty")?.unwrap().tags.is_empty());
        txn.commit()?;
        assert_eq!(space.begin_read()?.open_table(BARE)?.get("k")?.unwrap().tags, row.tags);
    }
    Ok(())
}

#[test]
fn an_insert_refuses_a_row_that_its_own_type_misreads() -> Outcome {
    #[derive(Debug, Serialize, Deserialize)]
    struct Row {
        #[serde(skip_deserializing)]
        x: i64,
        y: f64,
    }
    let (_folder, space) = lab(offline())?;
    let (txn, bare) = (space.begin_write()?, TableDefinition::<String, Row>::new("t"));
    for definition in [bare.columns(&[("x", "i8"), ("y", "f4")]), bare] {
        let mut table = txn.open_table(definition)?;
        fails(table.insert("k", &Row { x: 1, y: 0.1 }), Type, "\"x\": it would read back");
        assert!(table.is_empty()?);
    }
    Ok(())
}

#[test]
fn a_table_can_be_widened_and_dropped() -> Outcome {
    let (folder, space) = lab(offline())?;
    let table = TableDefinition::<String, Json>::new("t");
    let write = |table: TableDefinition<'_, String, Json>, key: &str, x: Json| {
        let txn = space.begin_write()?;
        txn.open_table(table)?.insert(key, &json!({"x": x}))?;
        txn.commit()
    };
    let (wide, text) = (table.columns(&[("x", "f8")]), table.columns(&[("x", "bool[1]")]));
    write(table.columns(&[("x", "i8")]), "a", json!(1))?;
    fails(write(wide, "b", json!(0.5)), Type, "TableDefinition::widen");
    write(wide.widen(), "b", json!(0.5))?;
    write(wide.widen(), "c", json!(0.5))?;
    assert_eq!(space.begin_read()?.open_table(wide.widen())?.get("a")?, Some(json!({"x": 1.0})));
    let words = table.columns(&[("x", "str")]);
    write(words.widen(), "d", json!("01"))?;
    assert_eq!(space.begin_read()?.open_table(words)?.get("a")?, Some(json!({"x": "1"})));
    space.make_nullable("t", "x")?;
    fails(space.make_nullable("t", "typo"), ErrorKind::NotFound, "typo");
    fails(write(text, "a", json!([true])), Type, "Space::drop_table");
    space.node().share()?;
    meshnode(&folder, "collection lab t --guard 1")?;
    fails(space.drop_table("t"), ErrorKind::Refused, "Space::drop_table_unguarded");
    assert_eq!(space.drop_table("t").unwrap_err().reason(), meshsync::Reason::DeleteGuard);
    space.drop_table_unguarded("t")?;
    write(text, "a", json!([true]))?;
    assert_eq!(space.begin_read()?.open_table(text)?.len()?, 1);
    fails(space.drop_table("absent"), ErrorKind::NotFound, "absent");
    Ok(())
}

#[test]
fn a_time_keeps_its_offset_or_is_refused() -> Outcome {
    #[derive(Debug, Serialize, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        one: One<Vec<chrono::DateTime<chrono::FixedOffset>>>,
    }
    let text = "2026-01-02T03:04:05-00:30";
    let x = chrono::DateTime::parse_from_rfc3339(text).unwrap();
    fails(same_rows(&[("x", "time")], &[One { x }]), Type, "offset");
    fails(same_rows(&[("x", "list[time]")], &[Flat { one: One { x: vec![x] } }]), Type, "offset");
    same_rows(&[("x", "str")], &[One { x }])?;
    same_rows(&[("x", "time")], &[One { x: x.to_utc().fixed_offset() }])?;
    let (_folder, space) = lab(offline())?;
    assert_eq!(through::<Json>(&space, "time", json!(text))?, "2026-01-02T03:34:05Z");
    Ok(())
}

#[test]
fn skipped_fields_need_no_default() -> Outcome {
    #[derive(Debug, Default, Serialize, Deserialize)]
    struct Row {
        #[serde(skip_serializing_if = "String::is_empty")]
        a: String,
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        b: BTreeMap<String, u8>,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        c: bool,
        #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "some")]
        d: Option<Option<u8>>,
    }
    fn some<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Option<u8>>, D::Error> {
        Deserialize::deserialize(from).map(Some)
    }
    let full = Row { a: "a".into(), b: [("b".into(), 1)].into(), c: true, d: Some(Some(1)) };
    same_rows(&[("a", "str"), ("b", "json"), ("c", "bool"), ("d", "u1")], &[full, Row::default()])?;
    let (_folder, space) = lab(offline())?;
    fails(through::<String>(&space, "str", json!(null)), Type, "use an Option");
    Ok(())
}

#[test]
fn a_variant_never_reads_as_the_previous_one() -> Outcome {
    macro_rules! check {
        ($columns:expr, $fits:literal, $($attribute:tt)*) => {{
            #[derive(Debug, PartialEq, Serialize, Deserialize)]
            #[serde($($attribute)*)]
            enum Row { A { a: i64 }, B { b: i64 } }
            let (_folder, space) = lab(offline())?;
            let (txn, bare) = (space.begin_write()?, TableDefinition::<String, Row>::new("t"));
            txn.open_table(bare.columns(&$columns))?;
            let mut table = txn.open_table(bare)?;
            table.insert("k", &Row::A { a: 0 })?;
            table.insert("k", &Row::A { a: 1 })?;
            assert_eq!(table.insert("k", &Row::B { b: 2 }).is_ok(), $fits);
            assert_eq!(table.get("k")?, Some(if $fits { Row::B { b: 2 } } else { Row::A { a: 1 } }));
        }};
    }
    check!([("a", "json"), ("b", "json")], false, rename_all = "lowercase");
    check!([("a", "i8"), ("b", "i8")], false, untagged);
    check!([("a", "i8"), ("b", "i8"), ("t", "str")], true, tag = "t");
    Ok(())
}
