// SPDX-License-Identifier: Apache-2.0
//! A random value in any column is either refused or read back. The oracle is the value's own
//! `Debug` text, which involves neither serde nor the crate.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value as Json, json};

use crate::*;

const ROUNDS: usize = if cfg!(more_crates) { 20 } else { 2 };

struct Random(u64);

impl Random {
    fn new() -> Self {
        Self(std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap()))
    }

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        self.0 ^ (self.0 >> 33)
    }

    fn pick<T: Clone>(&mut self, from: &[T]) -> T {
        from[self.next() as usize % from.len()].clone()
    }

    fn int(&mut self) -> i64 {
        self.next() as i64 >> self.pick(&[0, 12, 40, 58, 63])
    }

    /// Up to 146 years around 0, often in whole days, minutes or seconds.
    fn nanos(&mut self) -> i64 {
        let unit = self.pick(&[1, 1000, 1_000_000_000, 60_000_000_000, 86_400_000_000_000]);
        self.next() as i64 / 2 / unit * unit
    }

    fn chrono(&mut self) -> chrono::DateTime<chrono::Utc> {
        chrono::DateTime::from_timestamp_nanos(self.nanos())
    }

    #[cfg(more_crates)]
    fn time(&mut self) -> time::OffsetDateTime {
        time::OffsetDateTime::from_unix_timestamp_nanos(self.nanos().into()).unwrap()
    }

    #[cfg(more_crates)]
    fn jiff(&mut self) -> jiff::civil::DateTime {
        jiff::civil::date(1970, 1, 1).at(0, 0, 0, 0)
            + jiff::SignedDuration::from_nanos(self.nanos())
    }

    fn span(&mut self) -> Duration {
        Duration::from_nanos(self.nanos().unsigned_abs())
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Shape {
    BigDot,
    Line(Option<i8>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
struct Nanos(#[serde(with = "chrono::serde::ts_nanoseconds")] chrono::DateTime<chrono::Utc>);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Byte(u8);

/// Lists each field with a column that must accept all its values, and with their generator.
macro_rules! fields {
    ($r:ident; $($(#[$cfg:meta])? $name:ident: $type:ty, $column:literal, $value:expr;)*) => {
        #[derive(Clone, Debug, Default, Serialize, Deserialize)]
        struct All {
            $($(#[$cfg])? #[serde(skip_serializing_if = "Option::is_none")] $name: Option<$type>,)*
        }
        type Fill = fn(&mut All, &mut Random);
        const FIELDS: &[(&str, &str, Fill)] =
            &[$($(#[$cfg])? (stringify!($name), $column, |all, $r| all.$name = Some($value))),*];
    };
}

fields! { r;
    int: i64, "i8", r.int();
    large: u64, "u8", r.int() as u64;
    float: f64, "f8", r.pick(&[0.1, 1.0, -2.5, 1e19, 1e300, 5e-324, f64::NAN, f64::INFINITY]);
    single: f32, "f4", r.pick(&[0.1, 1.0, -2.5, 1e19, f32::NAN]);
    text: String, "str", r.pick(&["", "null", "a\0é"]).into();
    bytes: Vec<Byte>, "bytes", vec![Byte(r.next() as u8); r.pick(&[0, 1, 16])];
    nested: Option<bool>, "", r.pick(&[None, Some(true)]);
    shape: Shape, "json", r.pick(&[Shape::BigDot, Shape::Line(None), Shape::Line(Some(1))]);
    json: Json, "", r.pick(&[json!(null), json!("a"), json!({"a": [null, 0.1, u64::MAX]})]);
    map: BTreeMap<String, Option<Option<u8>>>, "",
        [("a".into(), r.pick(&[None, Some(None)]))].into();
    uuid: uuid::Uuid, "str", uuid::Uuid::from_u64_pair(r.next(), r.next());
    system: SystemTime, "time_ns", UNIX_EPOCH + r.span();
    early: Timestamp, "time_ns", Timestamp(UNIX_EPOCH - r.span());
    span: Duration, "duration_ns", r.span();
    with: Nanos, "i8", Nanos(r.chrono());
    chrono_utc: chrono::DateTime<chrono::Utc>, "time_ns", r.chrono();
    chrono_naive: chrono::NaiveDateTime, "time_ns", r.chrono().naive_utc();
    chrono_list: Vec<Option<chrono::NaiveDateTime>>, "list[time_ns]",
        vec![Some(r.chrono().naive_utc()), None];
    chrono_date: chrono::NaiveDate, "date", r.chrono().date_naive();
    chrono_clock: chrono::NaiveTime, "str", r.chrono().time();
    chrono_span: chrono::TimeDelta, "duration_ns", chrono::TimeDelta::nanoseconds(r.nanos());
    #[cfg(more_crates)]
    time_utc: time::OffsetDateTime, "time_ns", r.time();
    #[cfg(more_crates)]
    time_naive: time::PrimitiveDateTime, "time_ns", r.time().date().with_time(r.time().time());
    #[cfg(more_crates)]
    time_date: time::Date, "date", r.time().date();
    #[cfg(more_crates)]
    time_clock: time::Time, "time_of_day",
        r.time().time().replace_millisecond(r.pick(&[0, 5])).unwrap();
    #[cfg(more_crates)]
    time_span: time::Duration, "duration_ns", time::Duration::nanoseconds(r.nanos());
    #[cfg(more_crates)]
    jiff_utc: jiff::Timestamp, "time_ns",
        jiff::Timestamp::from_nanosecond(r.nanos().into()).unwrap();
    #[cfg(more_crates)]
    jiff_naive: jiff::civil::DateTime, "time_ns", r.jiff();
    #[cfg(more_crates)]
    jiff_date: jiff::civil::Date, "date", jiff::civil::date(r.pick(&[-44, 0, 2026]), 3, 15);
    #[cfg(more_crates)]
    jiff_clock: jiff::civil::Time, "str", r.jiff().time();
    #[cfg(more_crates)]
    jiff_span: jiff::SignedDuration, "duration_ns", jiff::SignedDuration::from_nanos(r.nanos());
}

/// `f4` is absent, because rounding to it is documented.
const COLUMNS: &str = "bool i1 i8 u8 f8 decimal(30,2) str bytes json time time_ns date time_of_day \
                       duration duration_ns list[f8] list[json] list[time]";

#[derive(Debug, Serialize, Deserialize)]
struct Flat {
    #[serde(flatten)]
    all: Option<All>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Tagged {
    A(All),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    A(All),
}

/// Returns whether the row was stored.
fn stores<R: Serialize + DeserializeOwned + Debug>(
    txn: &WriteTransaction,
    name: &str,
    columns: &[(&str, &str)],
    row: R,
) -> bool {
    let mut table =
        txn.open_table(TableDefinition::<String, R>::new(name).columns(columns)).unwrap();
    if let Err(error) = table.insert("k", &row) {
        fails(Err::<(), _>(error), ErrorKind::Type, "column");
        return false;
    }
    assert_eq!(format!("{:?}", table.get("k")), format!("Ok(Some({row:?}))"), "{name}");
    true
}

fn stores_in_each_layout(space: &Space, name: &str, columns: &[(&str, &str)], all: &All) -> bool {
    let (txn, columns) = (space.begin_write().unwrap(), [columns, &[("kind", "str")]].concat());
    let stored = stores(&txn, name, &columns, all.clone());
    if stored {
        assert!(stores(&txn, name, &columns, Flat { all: Some(all.clone()) }));
        assert!(stores(&txn, name, &columns, Tagged::A(all.clone())));
        assert!(stores(&txn, name, &columns, Untagged::A(all.clone())));
    }
    stored
}

#[test]
fn each_field_in_each_column() -> Outcome {
    let ((_folder, space), mut random) = (lab(offline())?, Random::new());
    for kind in COLUMNS.split(' ') {
        let columns = Vec::from_iter(FIELDS.iter().map(|field| (field.0, kind)));
        for (name, own, fill) in FIELDS.repeat(ROUNDS) {
            let mut all = All::default();
            fill(&mut all, &mut random);
            assert!(stores_in_each_layout(&space, kind, &columns, &all) || own != kind, "{name}");
            match Value::pack(&all) {
                Ok(packed) => {
                    assert_eq!(format!("{:?}", packed.unpack::<All>()?), format!("{all:?}"))
                }
                Err(error) => assert!(own.is_empty(), "{error}"),
            }
        }
    }
    Ok(())
}

#[test]
fn many_fields_at_once() -> Outcome {
    let ((_folder, space), mut random) = (lab(offline())?, Random::new());
    let fields = Vec::from_iter(FIELDS.iter().filter(|field| !field.1.is_empty()));
    let columns = Vec::from_iter(fields.iter().map(|field| (field.0, field.1)));
    for _ in 0..4 * ROUNDS {
        let mut all = All::default();
        (0..10).for_each(|_| random.pick(&fields).2(&mut all, &mut random));
        assert!(stores_in_each_layout(&space, "t", &columns, &all));
    }
    Ok(())
}
