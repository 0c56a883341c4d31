// SPDX-License-Identifier: Apache-2.0
//! Rows keep their values in every column type, and a value that does not fit is an error.

use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value as Json, json};

use crate::*;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct One<T> {
    pub x: T,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Shape {
    Dot,
    Circle { radius: f64 },
}

/// Writes a value to a column of the given type, and reads it.
pub fn through<R>(space: &Space, kind: &str, x: impl Serialize) -> Result<R>
where
    R: Serialize + DeserializeOwned,
{
    let txn = space.begin_write()?;
    txn.open_table(TableDefinition::<String, ()>::new(kind).columns(&[("x", kind)]))?
        .update("k", &One { x })?;
    txn.commit()?;
    let table = TableDefinition::<String, One<R>>::new(kind);
    Ok(space.begin_read()?.open_table(table)?.get("k")?.unwrap().x)
}

#[track_caller]
fn same<T: Serialize + DeserializeOwned + std::fmt::Debug>(space: &Space, kind: &str, x: T) {
    assert_eq!(format!("{:?}", through::<T>(space, kind, &x).unwrap()), format!("{x:?}"));
}

#[test]
fn every_type_keeps_its_values() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let cases = json!({
        "bool": true, "i1": -128, "i8": i64::MIN, "u8": u64::MAX, "f8": 0.1, "str": "a\0é",
        "date": "1969-07-20", "decimal(9,2)": "-12.50", "time_of_day": "23:59:01",
        "i2[2,2]": [[-1, 2], [-32768, 4]], "u8[1]": [u64::MAX], "i8[1]": [-5], "f8[1]": [0.1],
        "bool[2]": [true, false], "list[list[str]]": [["a", null], []], "list[f4[1]]": [[1.5]],
        "list[date]": ["2026-01-02"], "list[json]": [{"a": 1}, [2]], "json": {"a": [0.1, null]},
    });
    for (kind, x) in cases.as_object().unwrap() {
        same(&space, kind, x.clone());
    }
    same(&space, "f2[5]", [-0.0, 65504.0, 1.0 / 16_777_216.0, f32::NEG_INFINITY, f32::NAN]);
    same(&space, "list[bytes]", vec![vec![0u8, 255], vec![]]);
    same(&space, "str", Some(Shape::Dot));
    same(&space, "json", Some(Shape::Circle { radius: 0.3 }));
    same(&space, "json", Json::Null);
    same(&space, "json", None::<Shape>);
    same(&space, "time_ns", SystemTime::now());
    same(&space, "time", Timestamp(UNIX_EPOCH - Duration::from_micros(1_500_001)));
    same(&space, "duration", Duration::from_micros(1_500_001));
    Ok(())
}

#[test]
fn a_value_that_does_not_fit_names_its_key_and_column() -> Outcome {
    let (_folder, space) = lab(offline())?;
    for result in [
        through::<f32>(&space, "i1", json!(128)),
        through(&space, "i8", json!("7")),
        through(&space, "f4[2]", json!([1])),
        through(&space, "str", json!({"a": 1})),
        through(&space, "f8", json!(0.1)),
        through(&space, "i8", json!(16_777_217)),
        through(&space, "json", f64::NAN),
    ] {
        fails(result.clone(), ErrorKind::Type, "\"x\"");
        fails(result, ErrorKind::Type, "\"k\"");
    }
    fails(through::<f32>(&space, "f4", json!(null)), ErrorKind::Type, "use an Option");
    Ok(())
}

#[test]
fn typed_keys_ranges_and_updates() -> Outcome {
    let by_row = TableDefinition::<(String, i64), Json>::new("t")
        .key(&[("site", "str"), ("n", "i8")])
        .columns(&[("x", "i8"), ("y", "i8")]);
    let key = |n| ("a".to_string(), n);
    for definition in [by_row, by_row.by_column()] {
        let (_folder, space) = lab(offline())?;
        let txn = space.begin_write()?;
        let mut table = txn.open_table(definition)?;
        for key in [key(10), key(-1), key(9), key(11), ("ab".into(), 0), ("a\0".into(), 0)] {
            table.insert(&key, &json!({"x": 1, "y": 2}))?;
        }
        table.update(&key(9), &json!({"x": 5}))?;
        table.insert(&key(10), &json!({"x": 5}))?;
        txn.open_table(TableDefinition::<(String, i64), _>::new("t"))?
            .insert(&key(-1), &One { x: None::<i64> })?;
        assert_eq!(table.get(&key(-1))?, Some(json!({"x": null, "y": 2})));
        table.remove(&key(11))?;
        fails(table.insert(&key(0), &json!({"typo": 1})), ErrorKind::Invalid, "typo");
        txn.commit()?;
        let snapshot = space.begin_read()?;
        let table = snapshot.open_table(definition)?;
        assert_eq!(keys(table.prefix(&("a",))?), [key(-1), key(9), key(10)]);
        assert_eq!(keys(table.range(key(0)..=key(10))?.rev()), [key(10), key(9)]);
        assert_eq!(table.get(&key(9))?, Some(json!({"x": 5, "y": 2})));
        assert_eq!(table.get(&key(10))?, Some(json!({"x": 5, "y": null})));
        assert_eq!((table.get(&key(11))?, table.len()?), (None, 5));
        let partial = snapshot.open_table(TableDefinition::<String, Json>::new("t"))?;
        fails(partial.get("a"), ErrorKind::Type, "tuple of 2");
    }
    Ok(())
}

#[test]
fn a_scan_continues_after_a_bad_row() -> Outcome {
    let (_folder, space) = lab(offline())?;
    put(&space, "a", 7)?;
    put(&space, "b", Value::Json(r#"{"x": 1.5}"#.into()))?;
    put(&space, "c", Value::pack(&One { x: 3 })?)?;
    let table = TableDefinition::<String, Json>::new("notes").columns(&[("x", "i8")]);
    let rows = Vec::from_iter(space.begin_read()?.open_table(table)?.iter().map(Result::ok));
    assert_eq!(rows, [None, None, Some(("c".into(), json!({"x": 3})))]);
    Ok(())
}

#[test]
fn fields_may_be_skipped_defaulted_or_misnamed() -> Outcome {
    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    struct Sparse {
        #[serde(rename = "X", skip_serializing_if = "Option::is_none")]
        x: Option<i64>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        tags: Vec<i64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        later: Option<i64>,
    }
    let (_folder, space) = lab(offline())?;
    let bare = TableDefinition::<String, Sparse>::new("t");
    let txn = space.begin_write()?;
    for definition in [bare.columns(&[("X", "i8"), ("tags", "list[i8]")]), bare] {
        let mut table = txn.open_table(definition)?;
        let full = Sparse { x: Some(1), tags: vec![2], later: None };
        table.insert("k", &full)?;
        table.update("k", &Sparse::default())?;
        assert_eq!(table.get("k")?, Some(full));
        table.insert("k", &Sparse::default())?;
        assert_eq!(table.get("k")?, Some(Sparse::default()));
    }
    let misnamed = txn.open_table(TableDefinition::<String, One<Option<i64>>>::new("t"))?;
    fails(misnamed.get("k"), ErrorKind::Type, "rename = \"X\"");
    Ok(())
}

#[test]
fn a_flattened_row_never_keeps_a_skipped_cell() -> Outcome {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        one: One<i64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        y: Option<i64>,
    }
    let row = |y| Flat { one: One { x: 1 }, y };
    let (_folder, space) = lab(offline())?;
    let (txn, bare) = (space.begin_write()?, TableDefinition::<String, Flat>::new("t"));
    let mut declared = txn.open_table(bare.columns(&[("x", "i8"), ("y", "i8")]))?;
    txn.open_table(bare)?.insert("k", &row(Some(2)))?;
    fails(txn.open_table(bare)?.insert("k", &row(None)), ErrorKind::Type, "column \"y\"");
    declared.insert("k", &row(None))?;
    assert_eq!(declared.get("k")?, Some(row(None)));
    Ok(())
}

#[test]
fn documents_keep_their_numbers() -> Outcome {
    use ErrorKind::Type;
    let (_folder, space) = lab(offline())?;
    let text = |json: &str| Value::Json(json.to_owned().into());
    for x in [json!(1e300), json!(1e-300), json!(0.123456789012), json!(16_777_217)] {
        let nested = json!([{"Ok": {"x": x}}]);
        for value in [Value::pack(&nested)?, text(&nested.to_string())] {
            fails(value.unpack::<Vec<Result<One<Option<f32>>, ()>>>(), Type, "rounded");
        }
        fails(through::<f32>(&space, "json", x), Type, "rounded");
    }
    fails(Value::pack(&[u64::MAX])?.unpack::<[f64; 1]>(), Type, "rounded");
    assert_eq!(Value::pack(&[0.1f32])?.unpack::<[f32; 1]>()?, [0.1]);
    assert_eq!(text("0.1").unpack::<f32>()?, 0.1);
    fails(text("1 2").unpack::<f32>(), Type, "trailing");
    for x in [f64::NAN, f64::INFINITY] {
        fails(Value::pack(&[x])?.unpack::<Json>(), Type, "NaN");
        fails(through::<Json>(&space, "f8", x), Type, "NaN");
    }
    for n in [1i128 << 70, 1 << 64, -(1 << 63) - 1] {
        let value = text(&format!(r#"{{"a": "\"\\", "x": {n}}}"#));
        fails(value.unpack::<Json>(), Type, "64 bits");
        assert_eq!(value.unpack::<One<i128>>()?.x, n);
    }
    fails(text("100000000000000000001").unpack::<f64>(), Type, "64 bits");
    assert_eq!(text("100000000000000000000").unpack::<f64>()?, 1e20);
    assert_eq!(text(r#"["100000000000000000000", 1e20]"#).unpack::<Json>()?[1], 1e20);
    Ok(())
}

#[test]
fn json_holds_unit_structs() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let id = (7, std::marker::PhantomData::<String>);
    same(&space, "json", id);
    assert_eq!(Value::pack(&id)?.unpack::<(i32, _)>()?, id);
    let other = through::<std::marker::PhantomData<String>>(&space, "json", "text");
    fails(other, ErrorKind::Type, "invalid type");
    Ok(())
}

#[test]
#[allow(unsafe_code)]
fn a_renamed_column_does_not_read_as_none() -> Outcome {
    use std::ptr::{null, null_mut};
    let (_folder, space) = lab(offline())?;
    through::<i64>(&space, "i8", 7)?;
    // SAFETY: the space outlives the handle, and the null arguments are optional.
    unsafe {
        let (mut raw, old, new) = (null_mut(), c"x".as_ptr(), c"y".as_ptr());
        assert_eq!(
            sys::meshsync_table_open(space.as_raw(), c"i8".as_ptr(), null(), &mut raw, null_mut()),
            0
        );
        assert_eq!(
            sys::meshsync_table_rename_column(raw, old, new, null(), null_mut(), null_mut()),
            0
        );
        sys::meshsync_table_close(raw);
    }
    let (txn, table) =
        (space.begin_read()?, TableDefinition::<String, One<Option<i64>>>::new("i8"));
    fails(txn.open_table(table)?.get("k"), ErrorKind::Type, "renamed");
    assert_eq!(txn.open_table(table.columns(&[("x", "i8")]))?.get("k")?.unwrap().x, Some(7));
    Ok(())
}
