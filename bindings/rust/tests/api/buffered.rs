// SPDX-License-Identifier: Apache-2.0
//! Numbers stay exact, or cause an error, where serde reads them through its own buffer.

use std::collections::HashMap;
use std::fmt::Debug;

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value as Json, json};

use crate::tables::{One, through};
use crate::*;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Flat<T> {
    #[serde(flatten)]
    inner: T,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Internal<T> {
    A { x: T },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "kind", content = "a")]
enum Adjacent<T> {
    A(T),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged<T> {
    Text(String),
    Other(T),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Two<X, Y> {
    x: X,
    y: Y,
}

/// Reads a document from MessagePack and from JSON, which must agree.
fn read<T: Serialize + DeserializeOwned + Debug>(document: Json) -> Result<T> {
    let packed = Value::pack(&document)?.unpack::<T>();
    let text = Value::Json(document.to_string().into()).unpack::<T>();
    assert_eq!(packed.is_ok(), text.is_ok(), "{packed:?}, {text:?}");
    packed
}

/// Reads `x` as a `T` through each kind of buffer, and returns what the results hold.
fn in_every_buffer<T: Serialize + DeserializeOwned + Debug>(x: &Json) -> [Result<T>; 6] {
    [
        read(json!({"x": x})).map(|Flat { inner: One { x } }| x),
        read(json!({"x": x}))
            .map(|flat: Flat<HashMap<String, T>>| flat.inner.into_values().next().unwrap()),
        read(json!({"x": x, "kind": "A"})).map(|Internal::A { x }| x),
        read(json!({"x": x, "kind": "A"})).map(|Flat { inner: Internal::A { x } }| x),
        // The content is buffered because it precedes the tag.
        read(json!({"a": x, "kind": "A"})).map(|Adjacent::A(x)| x),
        read(json!([[x]])).map(|[either]: [Untagged<Vec<T>>; 1]| match either {
            Untagged::Other(mut items) => items.remove(0),
            Untagged::Text(text) => panic!("{text}"),
        }),
    ]
}

#[track_caller]
fn refused<T>(result: Result<T>) {
    fails(result, ErrorKind::Type, "rounded");
}

#[test]
fn a_narrow_type_is_refused_and_a_wide_one_is_exact() {
    for x in [json!(0.123456789012), json!(1e300), json!(-1e-300), json!(16_777_217)] {
        in_every_buffer::<f32>(&x).into_iter().for_each(refused);
        in_every_buffer::<Option<f32>>(&x).into_iter().for_each(refused);
        in_every_buffer::<(f64, f32)>(&json!([x, x])).into_iter().for_each(refused);
        assert_eq!(in_every_buffer::<f64>(&x).map(Result::ok), [x.as_f64(); 6]);
        assert_eq!(in_every_buffer::<Json>(&x).map(Result::unwrap), [&x; 6].map(Json::clone));
    }
    for n in [(1 << 53) + 1, u64::MAX] {
        in_every_buffer::<f64>(&json!(n)).into_iter().for_each(refused);
        assert_eq!(in_every_buffer::<u64>(&json!(n)).map(Result::unwrap), [n; 6]);
    }
    assert_eq!(in_every_buffer::<f32>(&json!(0.1f32)).map(Result::unwrap), [0.1; 6]);
}

#[test]
fn json_holds_an_f32_as_its_shortest_decimal() -> Outcome {
    assert_eq!(Value::Json(r#"{"x": 0.1}"#.into()).unpack::<Flat<One<f32>>>()?.inner.x, 0.1);
    refused(Value::pack(&One { x: 0.1 })?.unpack::<Flat<One<f32>>>());
    Ok(())
}

#[test]
fn nan_and_infinity_do_not_become_null() -> Outcome {
    for x in [f64::NAN, f64::NEG_INFINITY] {
        let packed = Value::pack(&One { x })?;
        refused(packed.unpack::<Flat<Json>>());
        refused(packed.unpack::<Untagged<One<Json>>>());
        assert_eq!(packed.unpack::<Flat<One<f32>>>()?.inner.x.to_string(), x.to_string());
    }
    Ok(())
}

#[test]
fn a_row_names_the_key_and_the_column() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let txn = space.begin_write()?;
    let columns = [("unused", "f8"), ("x", "f4"), ("y", "f8")];
    txn.open_table(TableDefinition::<String, Json>::new("t").columns(&columns))?
        .insert("k", &json!({"unused": 0.1, "x": 0.1f32, "y": 0.1}))?;
    txn.commit()?;
    let snapshot = space.begin_read()?;
    let wide = snapshot.open_table(TableDefinition::<String, Flat<Two<f32, f64>>>::new("t"))?;
    assert_eq!(wide.get("k")?.unwrap().inner, Two { x: 0.1, y: 0.1 });
    let narrow = snapshot.open_table(TableDefinition::<String, Flat<Two<f32, f32>>>::new("t"))?;
    let words = r#"key "k": column "y": the number would be rounded"#;
    fails(narrow.get("k"), ErrorKind::Type, words);
    fails(narrow.iter().next().unwrap(), ErrorKind::Type, words);
    fails(narrow.entry("k"), ErrorKind::Type, words);
    refused(through::<Untagged<f32>>(&space, "f8", 0.1));
    refused(through::<Untagged<[f32; 2]>>(&space, "f8[2]", [0.5, 0.1]));
    refused(through::<Internal<f32>>(&space, "json", Internal::A { x: 1e300 }));
    Ok(())
}

const LONG: f64 = 0.123456789012;

#[test]
fn other_fields_neither_hide_a_loss_nor_cause_an_error() -> Outcome {
    #[derive(Debug, Serialize, Deserialize)]
    struct Defaulted<T> {
        x: T,
        #[serde(default = "long")]
        y: f64,
        #[serde(default)]
        zero: f32,
    }
    fn long() -> f64 {
        LONG
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct Outer<T> {
        y: f64,
        #[serde(flatten)]
        inner: T,
    }
    refused(read::<Flat<Defaulted<f32>>>(json!({"x": LONG})));
    assert_eq!(read::<Flat<Defaulted<f64>>>(json!({"x": 1e-300}))?.inner.x, 1e-300);
    refused(read::<Outer<One<f32>>>(json!({"x": LONG, "y": LONG})));
    refused(read::<Flat<One<f32>>>(json!({"x": LONG, "unused": LONG as f32})));
    let row = json!({"a": LONG, "b": [1e300, u64::MAX], "x": LONG as f32, "y": LONG});
    assert_eq!(read::<Outer<One<f32>>>(row.clone())?.inner.x, LONG as f32);
    assert_eq!(read::<Flat<Two<f32, f64>>>(row)?.inner, Two { x: LONG as f32, y: LONG });
    Ok(())
}

#[test]
fn a_number_that_cannot_be_checked_is_refused() -> Outcome {
    #[derive(Debug, Serialize, Deserialize)]
    struct Hidden {
        #[serde(skip_serializing)]
        x: f32,
    }
    refused(read::<Flat<Hidden>>(json!({"x": LONG})));
    // An optional flattened struct turns the failure of a probe into None.
    refused(read::<Flat<Option<Hidden>>>(json!({"x": LONG})));
    refused(read::<Flat<Option<One<f32>>>>(json!({"x": LONG})));
    let (_folder, space) = lab(offline())?;
    let txn = space.begin_write()?;
    txn.open_table(TableDefinition::<String, _>::new("t").columns(&[("x", "f8")]))?
        .insert("k", &One { x: LONG })?;
    refused(txn.open_table(TableDefinition::<String, Flat<Option<Hidden>>>::new("t"))?.get("k"));
    assert_eq!(read::<Flat<Hidden>>(json!({"x": 0.5}))?.inner.x, 0.5);
    Ok(())
}

#[test]
fn long_lists_need_few_probes() -> Outcome {
    let list = |first| Vec::from_iter((first..first + 2000).map(|n| LONG + f64::from(n)));
    let row = json!({"unused": list(2000), "x": list(0)});
    assert_eq!(read::<Flat<One<Vec<f64>>>>(row.clone())?.inner.x, list(0));
    refused(read::<Flat<One<Vec<f32>>>>(row));
    let repeated = Value::pack(&json!({"unused": list(0)[..600], "x": list(0)[..600]}))?;
    fails(repeated.unpack::<Flat<One<Vec<f64>>>>(), ErrorKind::Type, "add those fields");
    Ok(())
}

#[test]
fn a_read_within_a_read_is_checked_separately() {
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(try_from = "String")]
    struct Embedded(f64);
    impl TryFrom<String> for Embedded {
        type Error = Error;
        fn try_from(text: String) -> Result<Self> {
            Value::Json(text.into()).unpack().map(|Flat { inner: One { x } }| Self(x))
        }
    }
    let document = json!([r#"{"x": 1e300}"#, {"x": LONG}]);
    assert_eq!(read::<(Embedded, Flat<One<f64>>)>(document.clone()).unwrap().0.0, 1e300);
    refused(read::<(Embedded, Flat<One<f32>>)>(document));
}

/// Writes a row to a new table with these columns, and reads it.
fn row_as<R>(space: &Space, columns: &[(&str, &str)], row: impl Serialize) -> Result<R>
where
    R: Serialize + DeserializeOwned,
{
    let (txn, name) = (space.begin_write()?, format!("t{}", space.collections()?.len()));
    txn.open_table(TableDefinition::<String, R>::new(&name).columns(columns))?.update("k", &row)?;
    Ok(txn.open_table(TableDefinition::<String, R>::new(&name))?.get("k")?.unwrap())
}

#[test]
fn buffered_fields_read_times_and_bytes() -> Outcome {
    fn same<T: Serialize + DeserializeOwned + Debug + PartialEq>(lab: &Space, kind: &str, x: T) {
        let columns = [("kind", "str"), ("x", kind), ("y", kind)];
        let row = Flat { inner: Some(Two { x: &x, y: &x }) };
        let flat: Flat<Option<Two<T, T>>> = row_as(lab, &columns, row).unwrap();
        assert_eq!(flat.inner.as_ref().map(|two| [&two.x, &two.y]), Some([&x, &x]));
        let Internal::<T>::A { x: read } = row_as(lab, &columns, Internal::A { x: &x }).unwrap();
        assert_eq!(read, x);
        let either = row_as::<Untagged<One<T>>>(lab, &columns, One { x: &x }).unwrap();
        assert!(matches!(either, Untagged::Other(one) if one.x == x));
    }
    let (_folder, space) = lab(offline())?;
    let (now, span) = (std::time::SystemTime::now(), Duration::from_millis(1500));
    same(&space, "time_ns", now);
    same(&space, "list[time_ns]", vec![now, now + span]);
    same(&space, "time", Timestamp(std::time::UNIX_EPOCH - span));
    same(&space, "date", "1969-07-20".to_string());
    same(&space, "duration", span);
    same(&space, "bytes", vec![0u8, 255]);
    same(&space, "bytes", [1u8, 2]);
    let mixed = Two { x: "1969-07-20".to_string(), y: now };
    let read: Flat<Two<_, _>> = row_as(&space, &[("x", "date"), ("y", "time_ns")], &mixed)?;
    assert_eq!(read.inner, mixed);
    let mixed = Two { x: Timestamp(now), y: vec![7u8] };
    let read: Flat<Two<_, _>> = row_as(&space, &[("x", "time_ns"), ("y", "bytes")], &mixed)?;
    assert_eq!(read.inner, mixed);
    let span_as_time =
        row_as::<Flat<One<std::time::SystemTime>>>(&space, &[("x", "duration")], One { x: span });
    fails(span_as_time, ErrorKind::Type, "secs");
    Ok(())
}

#[test]
fn buffered_fields_read_missing_values() -> Outcome {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Sparse {
        #[serde(default)]
        a: f64,
        #[serde(default = "one")]
        b: Option<f64>,
        #[serde(default)]
        c: f64,
        x: f64,
    }
    fn one() -> Option<f64> {
        Some(1.0)
    }
    let (_folder, space) = lab(offline())?;
    let (columns, row) = (["a", "b", "c", "x"].map(|name| (name, "f8")), One { x: 0.5 });
    let sparse = Sparse { a: 0.0, b: None, c: 0.0, x: 0.5 };
    assert_eq!(row_as::<Flat<Sparse>>(&space, &columns, &row)?.inner, sparse);
    assert_eq!(row_as::<Flat<Option<Sparse>>>(&space, &columns, &row)?.inner, Some(sparse));
    assert_eq!(row_as::<Flat<HashMap<String, f64>>>(&space, &columns, &row)?.inner.len(), 1);
    type Either = Flat<HashMap<String, Untagged<Option<f64>>>>;
    assert_eq!(row_as::<Either>(&space, &columns, &row)?.inner.len(), 1);
    let required = row_as::<Flat<One<f64>>>(&space, &columns, json!({"a": 1}));
    fails(required, ErrorKind::Type, r#"column "x": it is missing"#);
    Ok(())
}

#[test]
fn an_integer_field_need_not_serialize_its_number() -> Outcome {
    #[derive(Debug, Serialize, Deserialize)]
    struct Hidden(#[serde(serialize_with = "as_text")] u64);
    fn as_text<S: serde::Serializer>(n: &u64, out: S) -> Result<S::Ok, S::Error> {
        out.collect_str(n)
    }
    let n = 1_700_000_000_123u64;
    let one = in_every_buffer::<Hidden>(&json!(n)).map(|read| read.unwrap().0);
    assert_eq!(one, [n; 6]);
    let set = in_every_buffer::<std::collections::BTreeSet<u64>>(&json!([n, n]));
    assert_eq!(set.map(|read| read.unwrap().len()), [1; 6]);
    in_every_buffer::<(f32, Hidden, u64)>(&json!([n, n, n])).into_iter().for_each(refused);
    in_every_buffer::<(u64, Hidden, f32)>(&json!([n, n, n])).into_iter().for_each(refused);
    Ok(())
}
