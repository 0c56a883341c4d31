// SPDX-License-Identifier: Apache-2.0
//! Converts the cells of the C API to serde values, without changing any number.

use serde::de::value::{MapAccessDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{Deserializer, IntoDeserializer, Visitor};

use crate::cell::{Cell, DURATION_FIELDS, NANOS_PER_SECOND, TIME_FIELDS};
use crate::error::MISSING;
use crate::exact::{WideIntegers, exact, visitor};
use crate::ffi::{slice, text_at};
use crate::padding::{self, Level};
use crate::{Error, Result, sys};

/// More than the text of any time, duration or decimal needs.
const SCALAR_TEXT_BYTES_MAX: usize = 128;

fn half_float(bits: u64) -> f64 {
    let fraction = (bits & 0x3ff) as f64;
    let size = match (bits >> 10) & 0x1f {
        0 => fraction / f64::from(1 << 24),
        31 if fraction == 0.0 => f64::INFINITY,
        31 => f64::NAN,
        exponent => (1024.0 + fraction) * f64::from(1 << exponent) / f64::from(1 << 25),
    };
    if bits >> 15 == 0 { size } else { -size }
}

fn vector(kind: i32, shape: &[u32], data: &[u8]) -> Cell {
    if let [count, inner @ ..] = shape {
        let items = data.chunks(data.len() / *count as usize);
        return Cell::List(items.map(|item| vector(kind, inner, item)).collect());
    }
    let bits = data.iter().rfold(0, |bits, byte| (bits << 8) | u64::from(*byte));
    let unused = 64 - 8 * data.len();
    match kind {
        sys::MESHSYNC_KIND_BOOL => Cell::Bool(bits != 0),
        sys::MESHSYNC_KIND_F2 => Cell::Float(half_float(bits)),
        sys::MESHSYNC_KIND_F4 => Cell::Float(f32::from_bits(bits as u32).into()),
        sys::MESHSYNC_KIND_F8 => Cell::Float(f64::from_bits(bits)),
        ..=sys::MESHSYNC_KIND_I8 => Cell::Int(((bits << unused) as i64 >> unused).into()),
        _ => Cell::Int(bits.into()),
    }
}

/// Copies a cell that the library has just returned.
pub unsafe fn copy(raw: &sys::meshsync_cell) -> Result<Cell> {
    let sys::meshsync_type { kind, shape, dims_count, lists, .. } = raw.type_;
    if lists > 0 {
        // SAFETY: the items are as valid as the cell.
        let items = unsafe { slice(raw.items, raw.items_count).iter().map(|item| copy(item)) };
        return items.collect::<Result<_>>().map(Cell::List);
    }
    // SAFETY: this is called only for the types that have bytes.
    let data = || unsafe { slice(raw.bytes.data, raw.bytes.len) };
    let text = || {
        let (mut json, mut len) = ([0u8; SCALAR_TEXT_BYTES_MAX], SCALAR_TEXT_BYTES_MAX);
        // SAFETY: `len` is the size of the buffer.
        unsafe { call!(meshsync_cell_json(raw, json.as_mut_ptr().cast(), &mut len)) }?;
        serde_json::from_slice(&json[..len]).map_err(Error::mismatch)
    };
    let temporal = |unit: i128, is_time| {
        text().map(|text| Cell::Temporal { text, nanos: unit * i128::from(raw.integer), is_time })
    };
    Ok(match kind {
        ..=sys::MESHSYNC_KIND_F8 if dims_count > 0 => {
            vector(kind, &shape[..dims_count.into()], data())
        }
        sys::MESHSYNC_KIND_NULL => Cell::Null,
        sys::MESHSYNC_KIND_BOOL => Cell::Bool(raw.integer != 0),
        sys::MESHSYNC_KIND_I1..=sys::MESHSYNC_KIND_U4 => Cell::Int(raw.integer.into()),
        sys::MESHSYNC_KIND_U8 => Cell::Int((raw.integer as u64).into()),
        sys::MESHSYNC_KIND_F2..=sys::MESHSYNC_KIND_F8 => Cell::Float(raw.real),
        sys::MESHSYNC_KIND_STR => {
            Cell::Str(String::from_utf8(data().into()).map_err(Error::mismatch)?)
        }
        sys::MESHSYNC_KIND_BYTES => Cell::Bytes(data().into()),
        sys::MESHSYNC_KIND_JSON => Cell::Json(data().into()),
        sys::MESHSYNC_KIND_TIME => temporal(1000, true)?,
        sys::MESHSYNC_KIND_TIME_NS => temporal(1, true)?,
        sys::MESHSYNC_KIND_DATE => temporal(86_400 * NANOS_PER_SECOND, true)?,
        sys::MESHSYNC_KIND_DURATION => temporal(1000, false)?,
        sys::MESHSYNC_KIND_DURATION_NS => temporal(1, false)?,
        sys::MESHSYNC_KIND_DECIMAL => Cell::Decimal(text()?),
        sys::MESHSYNC_KIND_TIME_OF_DAY
        | sys::MESHSYNC_KIND_LOCAL_TIME
        | sys::MESHSYNC_KIND_LOCAL_TIME_NS => Cell::Clock(text()?),
        // SAFETY: the items are as valid as the cell.
        sys::MESHSYNC_KIND_STRUCT => unsafe { copy_named(slice(raw.items, raw.items_count)) }?,
        // SAFETY: as for a struct.
        sys::MESHSYNC_KIND_MAP => unsafe {
            // A missing member may be omitted for its field's default, but an entry must stay.
            let kept = |cell| if cell == Cell::Null { Cell::Json(b"null".into()) } else { cell };
            let pairs = slice(raw.items, raw.items_count).chunks(2);
            Cell::Map(
                pairs
                    .map(|pair| Ok((copy(&pair[0])?, kept(copy(&pair[1])?))))
                    .collect::<Result<_>>()?,
            )
        },
        _ => Cell::Str(text()?),
    })
}

/// Copies the cells of a row or a struct that the library has just returned.
pub unsafe fn copy_named(cells: &[sys::meshsync_cell]) -> Result<Cell> {
    // SAFETY: the caller guarantees it.
    let cells =
        cells.iter().map(|cell| unsafe { Ok((Cell::Str(text_at(cell.name)), copy(cell)?)) });
    cells.collect::<Result<_>>().map(Cell::Map)
}

/// Catches a field without its `rename`, which would otherwise read as missing.
fn check_names(cells: &[(Cell, Cell)], fields: &[&str]) -> Result<()> {
    let bare = |name: &str| name.replace('_', "").to_lowercase();
    let names = cells.iter().filter_map(|(name, _)| match name {
        Cell::Str(name) => Some(name.as_str()),
        _ => None,
    });
    for field in fields.iter().filter(|field| !names.clone().any(|name| name == **field)) {
        let mut unused = names.clone().filter(|name| !fields.contains(name));
        if let Some(name) = unused.find(|name| bare(name) == bare(field)) {
            let message = format!("no column {field:?}; add #[serde(rename = {name:?})]");
            return Err(Error::mismatch(message));
        }
    }
    Ok(())
}

fn present(cells: &[(Cell, Cell)]) -> impl Iterator<Item = (&Cell, &Cell)> {
    cells.iter().filter(|(_, cell)| *cell != Cell::Null).map(|(name, cell)| (name, cell))
}

/// MessagePack gives a 128-bit integer as big-endian bytes.
fn wide(data: &[u8]) -> u128 {
    data.iter().fold(0, |bits, byte| (bits << 8) | u128::from(*byte))
}

impl Cell {
    /// `wanted` is the method that serde called. `fields` are a struct's, or a newtype's name.
    fn visit<'de, V: Visitor<'de>>(
        &'de self,
        wanted: &str,
        fields: &[&str],
        to: V,
    ) -> Result<V::Value> {
        match (wanted.trim_start_matches("deserialize_"), self) {
            ("ignored_any", _) => to.visit_unit(),
            ("option", Self::Null) => to.visit_none(),
            ("option", _) => to.visit_some(self),
            ("newtype_struct", &Self::Temporal { nanos, is_time: true, .. })
                if fields == [rmp_serde::MSGPACK_EXT_STRUCT_NAME] =>
            {
                to.visit_i128(nanos)
            }
            ("newtype_struct", _) => to.visit_newtype_struct(self),
            ("enum", Self::Str(name)) => to.visit_enum(name.as_str().into_deserializer()),
            ("enum", Self::Map(cells)) if present(cells).count() == 1 => {
                let _level = Level::enter();
                let variant = present(cells).inspect(|(name, _)| {
                    padding::report_scalar(&name.as_name().unwrap_or_default());
                    padding::report_key();
                });
                to.visit_enum(MapAccessDeserializer::new(MapDeserializer::new(variant)))
            }
            ("unit_struct", _) if self.to_bytes().is_some_and(|data| data.is_empty()) => {
                to.visit_unit()
            }
            ("i128", Self::Bytes(data)) if data.len() == 16 => to.visit_i128(wide(data) as i128),
            ("u128", Self::Bytes(data)) if data.len() == 16 => to.visit_u128(wide(data)),
            ("seq" | "tuple", Self::Bytes(data)) => {
                SeqDeserializer::new(data.iter().copied()).deserialize_any(to)
            }
            ("struct", &Self::Temporal { nanos, is_time, .. })
                if fields == if is_time { TIME_FIELDS } else { DURATION_FIELDS } =>
            {
                if nanos < 0 {
                    return Err(Error::mismatch(
                        "it is negative; read it as a Timestamp or String",
                    ));
                }
                let parts = [nanos / NANOS_PER_SECOND, nanos % NANOS_PER_SECOND];
                to.visit_seq(SeqDeserializer::new(parts.into_iter().map(|part| part as u64)))
            }
            (_, Self::Null) => to.visit_unit().map_err(|_: Error| Error::mismatch(MISSING)),
            (_, &Self::Timestamp(nanos)) => to.visit_i128(nanos),
            (_, &Self::Bool(truth)) => to.visit_bool(truth),
            (_, &Self::Int(n @ ..0)) => visitor(wanted, to, None).visit_i64(n as i64),
            (_, &Self::Int(n)) => visitor(wanted, to, None).visit_u64(n as u64),
            (_, &Self::Float(real)) => visitor(wanted, to, None).visit_f64(real),
            (
                _,
                Self::Str(text)
                | Self::Decimal(text)
                | Self::Clock(text)
                | Self::Temporal { text, .. },
            ) => {
                padding::report_scalar(text);
                to.visit_str(text)
            }
            (_, Self::Bytes(data) | Self::Json(data)) => to.visit_borrowed_bytes(data),
            (_, Self::List(items)) => {
                let _level = Level::enter();
                let items = items.iter().inspect(|_| padding::report_item());
                SeqDeserializer::new(items).deserialize_any(to)
            }
            (_, Self::Map(cells)) => {
                check_names(cells, fields)?;
                let mut column = None;
                let cells = cells.iter().map(|(name, cell)| (name, cell));
                // The final None keeps a "missing field" from being blamed on the last column.
                let cells = cells.map(Some).chain([None]).map_while(|next| {
                    column = next.map(|(name, _)| name);
                    next
                });
                padding::visit_map(to, MapDeserializer::new(cells)).map_err(|error: Error| {
                    match column {
                        Some(Self::Str(name)) => error.in_column(name),
                        _ => error,
                    }
                })
            }
        }
    }
}

macro_rules! methods {
    ($($method:ident($($name:ident: $type:ty),*) $(=> $fields:expr)?,)*) => {$(
        fn $method<V: Visitor<'de>>(self, $($name: $type,)* to: V) -> Result<V::Value> {
            if let Cell::Json(text) = self {
                let mut json = serde_json::Deserializer::from_slice(text);
                let wide = WideIntegers::of(text);
                let json = exact(&mut json, Some(&wide));
                return json.$method($($name,)* to).map_err(Error::mismatch);
            }
            self.visit(stringify!($method), [$($fields,)? &[]][0], to)
        }
    )*};
}

impl<'de> Deserializer<'de> for &'de Cell {
    type Error = Error;

    methods! {
        deserialize_any(), deserialize_ignored_any(), deserialize_identifier(), deserialize_bool(),
        deserialize_i8(), deserialize_i16(), deserialize_i32(), deserialize_i64(),
        deserialize_u8(), deserialize_u16(), deserialize_u32(), deserialize_u64(),
        deserialize_i128(), deserialize_u128(), deserialize_f32(), deserialize_f64(),
        deserialize_char(), deserialize_str(), deserialize_string(), deserialize_bytes(),
        deserialize_byte_buf(), deserialize_option(), deserialize_unit(), deserialize_seq(),
        deserialize_map(), deserialize_tuple(len: usize),
        deserialize_unit_struct(name: &'static str),
        deserialize_newtype_struct(name: &'static str) => &[name][..],
        deserialize_tuple_struct(name: &'static str, len: usize),
        deserialize_struct(name: &'static str, fields: &'static [&'static str]) => fields,
        deserialize_enum(name: &'static str, variants: &'static [&'static str]),
    }
}

impl<'de> IntoDeserializer<'de, Error> for &'de Cell {
    type Deserializer = Self;
    fn into_deserializer(self) -> Self {
        self
    }
}
