// SPDX-License-Identifier: Apache-2.0
//! Without `verified`, skipped fields read back at any depth, and what cannot is refused.

use std::collections::{BTreeMap, HashSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::structs::{same, same_rows};
use crate::tables::{One, through};
use crate::*;
use ErrorKind::Type;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Flat<T> {
    #[serde(flatten)]
    inner: T,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Tagged<T> {
    A(T),
}

#[derive(Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Sparse {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tags: Vec<u8>,
    #[serde(skip_serializing_if = "String::is_empty")]
    note: String,
    #[serde(skip_serializing_if = "Clone::clone")]
    on: bool,
    id: i64,
    at: chrono::NaiveDateTime,
}

fn sparse(bits: usize) -> Sparse {
    Sparse {
        tags: vec![1; bits & 1],
        note: "a".repeat(bits & 2),
        on: bits & 4 == 0,
        id: 7,
        at: Default::default(),
    }
}

#[test]
fn flattened_fields_need_no_default() -> Outcome {
    let columns = [
        ("id", "i8"),
        ("tags", "list[u1]"),
        ("note", "str"),
        ("at", "time"),
        ("on", "bool"),
        ("kind", "str"),
    ];
    let all = || (0..8).rev().map(sparse);
    same(&columns[..1], &columns[1..], 7, &Vec::from_iter(all().map(|inner| Flat { inner })))?;
    same_rows(&columns, &Vec::from_iter(all().map(Tagged::A)))?;
    let optional = all().map(Some).chain([None]).map(|inner| Flat { inner });
    Ok(same_rows(&columns, &Vec::from_iter(optional))?)
}

#[test]
fn nested_fields_need_no_default() -> Outcome {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Either {
        Whole(Sparse),
        Part { id: i64 },
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Nest {
        map: BTreeMap<String, Result<Sparse, ()>>,
        set: HashSet<Sparse>,
        tagged: Vec<Tagged<Sparse>>,
        either: Vec<Either>,
        other: BTreeMap<String, Json>,
    }
    let nest = Nest {
        map: (0..6usize).map(|n| (n.to_string(), Ok(sparse(n % 2)))).collect(),
        set: [0, 1, 7].map(sparse).into(),
        tagged: [2, 7, 2].map(sparse).map(Tagged::A).into(),
        either: vec![Either::Part { id: 1 }, Either::Whole(sparse(4))],
        other: [].into(),
    };
    let (_folder, space) = lab(offline())?;
    assert_eq!(Value::pack(&nest)?.unpack::<Nest>()?, nest);
    assert_eq!(through::<Nest>(&space, "json", &nest)?, nest);
    #[derive(Debug, Serialize, Deserialize)]
    struct Both {
        x: Sparse,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        y: Vec<u8>,
    }
    same_rows(
        &[("x", "json"), ("y", "bytes")],
        &[Flat { inner: Some(Both { x: sparse(0), y: vec![] }) }],
    )?;
    Ok(same_rows(&[("x", "list[json]")], &[One { x: [7, 0].map(sparse) }])?)
}

#[test]
fn no_value_is_invented() -> Outcome {
    #[derive(Debug, Serialize, Deserialize)]
    struct Secret {
        #[serde(skip_serializing)]
        _pin: u32,
    }
    let empty = Value::pack(&json!([{}]))?;
    fails(empty.unpack::<Vec<Secret>>(), Type, "serde(default)");
    fails(empty.unpack::<Vec<One<i64>>>(), Type, "serde(default)");
    fails(empty.unpack::<Vec<Flat<One<Json>>>>(), Type, "serde(default)");
    Ok(())
}

/// Checks a type whose field has a value, is null, or is skipped.
fn three_states<R>(columns: &[(&str, &str)], [set, null, skipped]: [R; 3]) -> Outcome
where
    R: Serialize + serde::de::DeserializeOwned + PartialEq + std::fmt::Debug,
{
    let (_folder, space) = lab(offline())?;
    let (txn, plain) =
        (space.begin_write()?, TableDefinition::<String, R>::new("t").columns(columns));
    let mut table = txn.open_table(plain)?;
    table.insert("set", &set)?;
    assert_eq!(table.get("set")?, Some(set));
    fails(table.insert("k", &null), Type, "\"x\"");
    table.insert("k", &skipped)?;
    assert_eq!(table.get("k")?, Some(skipped));
    Ok(())
}

#[test]
fn an_option_that_skips_its_default_reads_back_or_fails() -> Outcome {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Row {
        #[serde(default = "usual", skip_serializing_if = "is_usual")]
        x: Option<u8>,
        y: Option<u8>,
    }
    fn usual() -> Option<u8> {
        Some(3)
    }
    fn is_usual(x: &Option<u8>) -> bool {
        *x == usual()
    }
    three_states(&[("x", "u1"), ("y", "u1")], [Some(1), None, usual()].map(|x| Row { x, y: None }))
}

fn alarms(events: &mut meshsync::Watch) -> Vec<String> {
    let all = std::iter::from_fn(|| events.next_timeout(std::time::Duration::ZERO).unwrap());
    let alarms = all.filter(|event| event.kind == meshsync::EventKind::Alarm);
    alarms.map(|event| format!("{:?}", event.value)).collect()
}

#[test]
fn a_flattened_map_of_a_nullable_type_is_exact_or_fails() -> Outcome {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Score(Option<u8>);
    let row = |a| Flat { inner: BTreeMap::from([("a".to_string(), Score(a))]) };
    let columns = [("a", "u1"), ("b", "u1")];
    same_rows(&columns, &[row(Some(1)), Flat { inner: [].into() }])?;
    fails(same_rows(&columns, &[row(None)]), Type, "remove the entry");
    let (_folder, space) = lab(offline())?;
    let (txn, bare) = (space.begin_write()?, TableDefinition::<String, _>::new("t"));
    txn.open_table(bare.columns(&columns))?.insert("k", &row(Some(1)))?;
    assert_eq!(txn.open_table(bare)?.get("k")?, Some(row(Some(1))));
    fails(txn.open_table(bare)?.insert("new", &row(None)), Type, "\"a\"");
    Ok(())
}

#[test]
fn a_narrow_column_rounds_a_float() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let (txn, mut events) = (space.begin_write()?, space.node().events()?);
    let columns = [("a", "f4"), ("b", "f2[1]"), ("c", "f2")];
    let definition = TableDefinition::<String, Json>::new("t").columns(&columns);
    let given = json!({"a": 0.1, "b": [2049.0], "c": 0.5f64.powi(26)});
    let mut table = txn.open_table(definition.verified())?;
    table.insert("inserted", &given)?;
    table.update("updated", &given)?;
    for key in ["inserted", "updated"] {
        assert_eq!(table.get(key)?, Some(json!({"a": 0.1f32, "b": [2048.0], "c": 0.0})));
    }
    assert!(alarms(&mut events).is_empty());
    Ok(())
}

#[test]
fn a_double_option_reads_back_or_fails() -> Outcome {
    type Double = Option<Option<u8>>;
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Row {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[serde(serialize_with = "write", deserialize_with = "read")]
        x: Double,
        #[serde(with = "chrono::serde::ts_seconds_option")]
        at: Option<chrono::DateTime<chrono::Utc>>,
    }
    fn write<S: serde::Serializer>(x: &Double, to: S) -> Result<S::Ok, S::Error> {
        x.flatten().serialize(to)
    }
    fn read<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Double, D::Error> {
        Deserialize::deserialize(from).map(Some)
    }
    let (columns, row) = ([("x", "u1"), ("at", "i8")], |x| Row { x, at: None });
    let states = [Some(Some(1)), Some(None), None];
    three_states(&columns, states.map(row))?;
    three_states(&columns, states.map(|x| Flat { inner: row(x) }))?;
    three_states(&[columns[0], columns[1], ("kind", "str")], states.map(|x| Tagged::A(row(x))))?;
    Ok(same_rows(&[("x", "json")], &[None, Some(None)].map(|x| One { x: row(x) }))?)
}

#[test]
fn a_flattened_map_has_only_its_entries() -> Outcome {
    let (columns, row) = ([("a", "i8"), ("b", "json")], |inner| Flat { inner });
    same_rows(&columns, &[json!({"a": 1}), json!({"b": [null]})].map(row))?;
    fails(same_rows(&columns, &[row(json!({"a": null}))]), Type, "remove the entry");
    let (_folder, space) = lab(offline())?;
    let (txn, bare) = (space.begin_write()?, TableDefinition::<String, Flat<Json>>::new("t"));
    txn.open_table(bare.columns(&columns))?.insert("k", &row(json!({"a": 1})))?;
    let mut table = txn.open_table(bare)?;
    Ok(table.insert("k", &table.get("k")?.unwrap())?)
}

#[test]
fn a_buffered_i128_is_refused() -> Outcome {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Outer {
        x: i128,
        #[serde(flatten)]
        rest: Json,
    }
    let columns = [("x", "bytes"), ("kind", "str")];
    let (_folder, space) = lab(offline())?;
    let txn = space.begin_write()?;
    let mut flat = txn.open_table(TableDefinition::<String, _>::new("t").columns(&columns))?;
    fails(flat.insert("k", &Flat { inner: One { x: 1i128 } }), Type, "as text");
    let mut tagged = txn.open_table(TableDefinition::<String, _>::new("t"))?;
    fails(tagged.insert("k", &Tagged::A(One { x: Some(1u128) })), Type, "as text");
    let outer = TableDefinition::<String, Outer>::new("t").columns(&columns);
    Ok(txn.open_table(outer)?.insert("k", &Outer { x: -1, rest: json!({}) })?)
}

#[test]
#[cfg(more_crates)]
fn a_span_keeps_its_units_or_is_refused() -> Outcome {
    #[derive(Debug, Serialize, Deserialize)]
    struct Timeout(jiff::Span);
    for text in ["PT0S", "PT1.5S", "-PT90S", "PT100000S", "PT90M", "PT1H30M", "P1D", "P1W"] {
        let rows = [One { x: Timeout(text.parse().unwrap()) }];
        same_rows(&[("x", "str")], &rows)?;
        let stored = same_rows(&[("x", "duration")], &rows);
        if text.ends_with('S') { stored? } else { fails(stored, Type, "units") }
    }
    Ok(())
}
