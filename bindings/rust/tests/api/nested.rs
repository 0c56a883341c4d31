// SPDX-License-Identifier: Apache-2.0
//! Struct, map and local time columns read back as serde types.

use std::collections::BTreeMap;
use std::time::SystemTime;

use chrono::{DateTime, NaiveDate, NaiveDateTime, Utc};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::structs::same;
use crate::tables::{One, through};
use crate::*;
use ErrorKind::Type;

#[derive(Debug, Serialize, Deserialize)]
struct Turn {
    role: Option<String>,
    image: Vec<u8>,
    sent: SystemTime,
    score: f32,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    tools: Vec<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Chat {
    turns: Vec<Option<Turn>>,
    votes: BTreeMap<i16, Option<One<NaiveDateTime>>>,
    day: Option<NaiveDate>,
}

#[test]
fn nested_values_read_back() -> Outcome {
    let at: NaiveDateTime = "2026-07-01T01:30:00.5".parse().unwrap();
    let turn = |role, tools| {
        Some(Turn { role, image: vec![255], sent: SystemTime::now(), score: f32::NAN, tools })
    };
    let chat = Chat {
        turns: vec![turn(Some("user".into()), vec![]), None, turn(None, vec!["search".into()])],
        votes: [(-1, None), (7, Some(One { x: at }))].into(),
        day: Some(at.date()),
    };
    let columns = [
        ("turns", "list[struct[role:str,image:bytes,sent:time_ns,score:f4,tools:list[str]]]"),
        ("votes", "map[i2,struct[x:local_time]]"),
        ("day", "local_time"),
    ];
    Ok(same(&[("at", "local_time_ns")], &columns, at, &[chat, Chat::default()])?)
}

#[test]
fn nothing_is_guessed() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let kind = "struct[x:f8,at:time]";
    assert_eq!(through::<Json>(&space, kind, json!({"x": 0.1}))?, json!({"x": 0.1, "at": null}));
    fails(through::<One<f32>>(&space, kind, json!({"x": 0.1})), Type, "rounded");
    fails(through::<One<f64>>(&space, kind, json!({})), Type, "missing");
    fails(through::<Json>(&space, kind, json!({"y": 1})), Type, "no member \"y\"");
    fails(through::<Json>(&space, kind, json!({"at": "2026-07-01T01:30+02:00"})), Type, "offset");
    fails(through::<Json>(&space, "local_time", SystemTime::UNIX_EPOCH), Type, "local_time");
    fails(through::<DateTime<Utc>>(&space, "local_time", "2026-07-01T01:30"), Type, "column \"x\"");
    fails(
        through::<BTreeMap<String, i64>>(&space, "map[str,i8]", json!({"a": null})),
        Type,
        "null",
    );

    let narrow = TableDefinition::<String, One<One<f64>>>::new("narrow");
    let txn = space.begin_write()?;
    let mut table = txn.open_table(narrow.columns(&[("x", "struct[x:f4]")]))?;
    table.insert("k", &One { x: One { x: 0.1 } })?;
    assert_eq!(table.get("k")?, Some(One { x: One { x: 0.1f32.into() } }));
    Ok(())
}

/// Ignores a time of day, as `jiff::civil::Date` does.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "String")]
struct Date(String);

impl From<String> for Date {
    fn from(text: String) -> Self {
        Self(text.chars().take(10).collect())
    }
}

#[test]
fn nothing_is_lost() -> Outcome {
    let (_folder, space) = lab(offline())?;
    let lacks = "lacks the member \"y\"";
    fails(through::<Json>(&space, "struct[x:i8,y:i8]", One { x: 1 }), Type, lacks);
    let deep = BTreeMap::from([(7, [Some(One { x: 1 })])]);
    fails(through::<Json>(&space, "map[i8,list[struct[x:i8,y:i8]]]", deep), Type, lacks);

    let (day, at) = ("2026-07-01", "2026-07-01T01:30:00");
    assert_eq!(through::<Date>(&space, "local_time", day)?.0, day);
    fails(through::<Date>(&space, "local_time", at), Type, "part");
    fails(
        through::<One<Vec<Date>>>(&space, "struct[x:list[local_time]]", One { x: [at] }),
        Type,
        "part",
    );
    let keyed = BTreeMap::from([(at, 1)]);
    fails(through::<BTreeMap<Date, i8>>(&space, "map[local_time,i1]", keyed), Type, "part");
    Ok(())
}
