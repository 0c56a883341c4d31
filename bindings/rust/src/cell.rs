// SPDX-License-Identifier: Apache-2.0
//! Converts serde values to the cells of the C API, which then checks them against the columns.

use std::ffi::CStr;

use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess};
use serde::ser::{self, Serialize, SerializeStruct, Serializer};

use crate::extension::TimestampVisitor;
use crate::ffi::{bytes, slice};
use crate::field_types::has_offset;
use crate::nulls::{self, Place};
use crate::value::{from_msgpack, to_msgpack};
use crate::{Error, Result, sys};

pub const NANOS_PER_SECOND: i128 = 1_000_000_000;
/// The fields with which serde represents a `SystemTime` and a `Duration`.
pub const TIME_FIELDS: [&str; 2] = ["secs_since_epoch", "nanos_since_epoch"];
pub const DURATION_FIELDS: [&str; 2] = ["secs", "nanos"];
/// The name and the only field of the struct as which a `serde_json::value::RawValue` serializes.
pub const RAW_JSON: &str = "$serde_json::private::RawValue";
pub const DURATION_KINDS: [i32; 2] = [sys::MESHSYNC_KIND_DURATION, sys::MESHSYNC_KIND_DURATION_NS];
pub const TIME_KINDS: [i32; 2] = [sys::MESHSYNC_KIND_TIME, sys::MESHSYNC_KIND_TIME_NS];

/// An owned row, key or cell.
#[derive(Clone, Debug, PartialEq)]
pub enum Cell {
    Null,
    Bool(bool),
    Int(i128),
    Float(f64),
    Str(String),
    Bytes(Vec<u8>),
    List(Vec<Cell>),
    Map(Vec<(Cell, Cell)>),
    /// Nanoseconds since 1970.
    Timestamp(i128),
    /// The others only result from reads.
    Decimal(String),
    /// A time of day, or a time without a zone.
    Clock(String),
    Json(Vec<u8>),
    Temporal {
        text: String,
        nanos: i128,
        is_time: bool,
    },
}

impl Cell {
    /// Goes through MessagePack, which keeps every number exact, unlike JSON.
    pub fn of(value: &(impl Serialize + ?Sized)) -> Result<Self> {
        from_msgpack(&to_msgpack(value)?)
    }

    /// Like `of`, for a value that must read back.
    pub fn to_store(value: &impl Serialize, place: Place) -> Result<Self> {
        let packed = to_msgpack(value)?;
        nulls::check(value, &packed, place)?;
        from_msgpack(&packed)
    }

    pub fn as_name(&self) -> Option<&str> {
        if let Self::Str(name) = self { Some(name) } else { None }
    }

    pub fn field(&self, name: &str) -> Option<&Self> {
        let Self::Map(fields) = self else { return None };
        fields.iter().find(|field| field.0.as_name() == Some(name)).map(|field| &field.1)
    }

    /// Serde represents a `Vec<u8>` as a list.
    pub fn to_bytes(&self) -> Option<Vec<u8>> {
        let byte = |item: &Self| if let Self::Int(n) = item { (*n).try_into().ok() } else { None };
        match self {
            Self::Bytes(data) => Some(data.clone()),
            Self::List(items) => items.iter().map(byte).collect(),
            _ => None,
        }
    }
}

/// Returns the types of the key and the value of an entry in a struct or a map column.
fn entry_types(column: sys::meshsync_type, key: &Cell) -> Result<[sys::meshsync_type; 2]> {
    let mut first = std::ptr::null();
    // SAFETY: the members and their names are valid until the process ends.
    unsafe {
        let count = sys::meshsync_type_members(&column, &mut first);
        let members = slice(first, count);
        if let (sys::MESHSYNC_KIND_MAP, [key, value]) = (column.kind, members) {
            return Ok([key.type_, value.type_]);
        }
        let name = key.as_name().unwrap_or_default();
        let member =
            members.iter().find(|one| CStr::from_ptr(one.name).to_bytes() == name.as_bytes());
        member.map(|one| [Default::default(), one.type_]).ok_or_else(|| {
            Error::mismatch(format!("the struct has no member {name:?}; rename or skip the field"))
        })
    }
}

/// Returns the kind and the number of a `SystemTime` or a `Duration`.
fn temporal(fields: &[(Cell, Cell)]) -> Result<(i32, i64)> {
    let nested =
        || Error::mismatch("a nested struct or map needs a column of the type json, struct or map");
    let [(Cell::Str(first), Cell::Int(seconds)), (Cell::Str(second), Cell::Int(nanos))] = fields
    else {
        return Err(nested());
    };
    let kinds = match [first.as_str(), second] {
        TIME_FIELDS => TIME_KINDS,
        DURATION_FIELDS => DURATION_KINDS,
        _ => return Err(nested()),
    };
    in_unit(seconds * NANOS_PER_SECOND + nanos, kinds)
}

/// Converts a `time::OffsetDateTime` in UTC, a `time::Duration` or a `chrono::TimeDelta` to a form
/// that the library reads.
fn standard_time(cell: &Cell, column: i32) -> Option<Cell> {
    let is_duration = DURATION_KINDS.contains(&column);
    match cell {
        Cell::Str(text) if TIME_KINDS.contains(&column) => {
            Some(Cell::Str(text.strip_suffix(" +00:00:00")?.into()))
        }
        Cell::Str(text) if is_duration => {
            let (sign, size) = text.split_at(text.starts_with('-').into());
            let (seconds, nanos) = size.split_once('.')?;
            (nanos.len() == 9 && seconds.parse::<u64>().is_ok())
                .then(|| Cell::Str(format!("{sign}PT{size}S")))
        }
        Cell::List(parts)
            if is_duration
                && matches!(parts[..], [Cell::Int(_), Cell::Int(0..NANOS_PER_SECOND)]) =>
        {
            let names = DURATION_FIELDS.map(|name| Cell::Str(name.into()));
            Some(Cell::Map(names.into_iter().zip(parts.clone()).collect()))
        }
        _ => None,
    }
}

/// Prefers microseconds, which have the larger range.
fn in_unit(nanos: i128, [coarse, fine]: [i32; 2]) -> Result<(i32, i64)> {
    let (kind, number) = if nanos % 1000 == 0 { (coarse, nanos / 1000) } else { (fine, nanos) };
    Ok((kind, number.try_into().map_err(|_| Error::mismatch("the time is out of range"))?))
}

/// Owns the memory to which raw cells point.
#[derive(Default)]
pub struct Arena {
    buffers: Vec<Vec<u8>>,
    lists: Vec<Vec<sys::meshsync_cell>>,
}

impl Arena {
    pub fn keep(&mut self, data: Vec<u8>) -> sys::meshsync_bytes {
        self.buffers.push(data);
        bytes(&self.buffers[self.buffers.len() - 1])
    }

    /// Makes a map, which the library also converts to a struct.
    fn entries(&mut self, cell: Cell, column: sys::meshsync_type) -> Result<sys::meshsync_cell> {
        let Cell::Map(entries) = cell else {
            return Err(Error::mismatch("the value must be a struct with named fields, or a map"));
        };
        let mut items = Vec::with_capacity(2 * entries.len());
        for (key, value) in entries {
            for (type_, cell) in entry_types(column, &key)?.into_iter().zip([key, value]) {
                if TIME_KINDS.contains(&type_.kind) && has_offset(&cell) {
                    return Err(Error::mismatch(
                        "the time would lose its offset; convert it to UTC",
                    ));
                }
                items.push(self.raw(cell, type_)?);
            }
        }
        let mut raw = sys::meshsync_cell::default();
        (raw.type_.kind, raw.items, raw.items_count) =
            (sys::MESHSYNC_KIND_MAP, items.as_ptr(), items.len());
        self.lists.push(items);
        Ok(raw)
    }

    /// The column's type decides where serde is ambiguous: a string may be a time or a decimal,
    /// and a list may be bytes or JSON.
    pub fn raw(&mut self, cell: Cell, column: sys::meshsync_type) -> Result<sys::meshsync_cell> {
        let mut raw = sys::meshsync_cell::default();
        let wanted = if column.lists == 0 { column.kind } else { sys::MESHSYNC_KIND_NULL };
        let cell = standard_time(&cell, wanted).unwrap_or(cell);
        let cell = match (wanted, &cell) {
            (_, Cell::Null) => cell,
            (sys::MESHSYNC_KIND_STRUCT | sys::MESHSYNC_KIND_MAP, _) => {
                return self.entries(cell, column);
            }
            (sys::MESHSYNC_KIND_JSON, _)
            | (sys::MESHSYNC_KIND_TIME..=sys::MESHSYNC_KIND_LOCAL_TIME_NS, Cell::Str(_)) => {
                Cell::Json(serde_json::to_vec(&cell).map_err(Error::mismatch)?)
            }
            (sys::MESHSYNC_KIND_BYTES, Cell::List(_)) => cell.to_bytes().map_or(cell, Cell::Bytes),
            (
                sys::MESHSYNC_KIND_I1..=sys::MESHSYNC_KIND_F8 | sys::MESHSYNC_KIND_DECIMAL,
                Cell::Bytes(_),
            ) => {
                return Err(Error::mismatch(
                    "bytes, an i128 or a u128 need a column of the type bytes",
                ));
            }
            _ => cell,
        };
        let kind = &mut raw.type_.kind;
        match cell {
            Cell::Null => {}
            Cell::Bool(truth) => (*kind, raw.integer) = (sys::MESHSYNC_KIND_BOOL, truth.into()),
            Cell::Int(n) if n > i64::MAX.into() => {
                (*kind, raw.integer) = (sys::MESHSYNC_KIND_U8, n as i64)
            }
            Cell::Int(n) => (*kind, raw.integer) = (sys::MESHSYNC_KIND_I8, n as i64),
            Cell::Float(real) => (*kind, raw.real) = (sys::MESHSYNC_KIND_F8, real),
            Cell::Str(text)
            | Cell::Decimal(text)
            | Cell::Clock(text)
            | Cell::Temporal { text, .. } => {
                (*kind, raw.bytes) = (sys::MESHSYNC_KIND_STR, self.keep(text.into()))
            }
            Cell::Bytes(data) => (*kind, raw.bytes) = (sys::MESHSYNC_KIND_BYTES, self.keep(data)),
            Cell::Json(text) => (*kind, raw.bytes) = (sys::MESHSYNC_KIND_JSON, self.keep(text)),
            Cell::Timestamp(nanos) => (*kind, raw.integer) = in_unit(nanos, TIME_KINDS)?,
            Cell::Map(fields) => (*kind, raw.integer) = temporal(&fields)?,
            Cell::List(items) => {
                let inner = sys::meshsync_type { lists: column.lists.saturating_sub(1), ..column };
                let items = items.into_iter().map(|item| self.raw(item, inner));
                let items = items.collect::<Result<Vec<_>>>()?;
                (raw.type_.lists, raw.items, raw.items_count) = (1, items.as_ptr(), items.len());
                self.lists.push(items);
            }
        }
        Ok(raw)
    }
}

/// Writes the content of a `json` column.
impl Serialize for Cell {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => out.serialize_unit(),
            Self::Bool(truth) => out.serialize_bool(*truth),
            Self::Int(number) => out.serialize_i128(*number),
            Self::Float(real) if real.is_finite() => out.serialize_f64(*real),
            Self::Str(text)
            | Self::Decimal(text)
            | Self::Clock(text)
            | Self::Temporal { text, .. } => out.serialize_str(text),
            Self::List(items) => out.collect_seq(items),
            Self::Map(fields) if fields.len() == 1 && self.field(RAW_JSON).is_some() => {
                let mut raw = out.serialize_struct(RAW_JSON, 1)?;
                raw.serialize_field(RAW_JSON, &fields[0].1)?;
                raw.end()
            }
            Self::Map(fields) => out.collect_map(fields.iter().map(|(name, cell)| (name, cell))),
            _ => Err(ser::Error::custom("JSON has no NaN, infinity, bytes, Timestamp or i128")),
        }
    }
}

struct Visitor;

macro_rules! visit {
    ($($method:ident($type:ty) => $variant:ident,)*) => {$(
        fn $method<E>(self, value: $type) -> Result<Cell, E> {
            Ok(Cell::$variant(value.into()))
        }
    )*};
}

impl<'de> de::Visitor<'de> for Visitor {
    type Value = Cell;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a value that a column can hold")
    }

    visit! {
        visit_bool(bool) => Bool,
        visit_i64(i64) => Int,
        visit_u64(u64) => Int,
        visit_f64(f64) => Float,
        visit_str(&str) => Str,
        visit_bytes(&[u8]) => Bytes,
    }

    fn visit_unit<E>(self) -> Result<Cell, E> {
        Ok(Cell::Null)
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, from: D) -> Result<Cell, D::Error> {
        TimestampVisitor.visit_newtype_struct(from).map(|time| Cell::Timestamp(time.nanos()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Cell, A::Error> {
        Vec::deserialize(de::value::SeqAccessDeserializer::new(items)).map(Cell::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Cell, A::Error> {
        let fields = std::iter::from_fn(|| fields.next_entry().transpose());
        fields.collect::<Result<_, _>>().map(Cell::Map)
    }
}

impl<'de> Deserialize<'de> for Cell {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(Visitor)
    }
}
