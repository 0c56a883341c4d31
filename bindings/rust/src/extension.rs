// SPDX-License-Identifier: Apache-2.0
//! The MessagePack extensions for times and arrays, as Python writes them.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

use crate::cell::NANOS_PER_SECOND;
use crate::{Array, Value};

pub(crate) const TIMESTAMP_EXPECTED: &str = "a Timestamp";
pub(crate) const TIMESTAMP: i8 = -1;
const ARRAY: i8 = 5;

/// A time in a packed value or a row. Unlike a plain `SystemTime`, it may precede 1970, and
/// [`Value::pack`] stores it in the form that Python reads as a `datetime`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(pub SystemTime);

impl Timestamp {
    pub(crate) fn nanos(self) -> i128 {
        let since = self.0.duration_since(UNIX_EPOCH);
        since
            .map_or_else(|before| -(before.duration().as_nanos() as i128), |d| d.as_nanos() as i128)
    }
}

struct Bytes<'a>(&'a [u8]);

impl Serialize for Bytes<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_bytes(self.0)
    }
}

fn write<S: Serializer>(out: S, tag: i8, data: &[u8]) -> Result<S::Ok, S::Error> {
    out.serialize_newtype_struct(rmp_serde::MSGPACK_EXT_STRUCT_NAME, &(tag, Bytes(data)))
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let seconds = self.nanos().div_euclid(NANOS_PER_SECOND) as u64;
        let nanos = self.nanos().rem_euclid(NANOS_PER_SECOND) as u128;
        let (shift, len) = match (seconds >> 32, nanos) {
            (0, 0) => (32, 4),
            (..4, _) => (34, 8),
            _ => (64, 12),
        };
        write(out, TIMESTAMP, &((nanos << shift) | u128::from(seconds)).to_be_bytes()[16 - len..])
    }
}

/// Reads the tag and the data of a timestamp. Unlike a tuple's, its errors identify the type.
struct PartsVisitor;

impl<'de> de::Visitor<'de> for PartsVisitor {
    type Value = (i8, &'de [u8]);

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(TIMESTAMP_EXPECTED)
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, parts: A) -> Result<Self::Value, A::Error> {
        Deserialize::deserialize(de::value::SeqAccessDeserializer::new(parts))
    }
}

pub(crate) struct TimestampVisitor;

impl<'de> de::Visitor<'de> for TimestampVisitor {
    type Value = Timestamp;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a timestamp")
    }

    /// Receives nanoseconds since 1970.
    fn visit_i128<E: de::Error>(self, nanos: i128) -> Result<Timestamp, E> {
        let size = nanos.saturating_abs();
        let time = u64::try_from(size / NANOS_PER_SECOND).ok().and_then(|seconds| {
            let span = Duration::new(seconds, (size % NANOS_PER_SECOND) as u32);
            if nanos < 0 { UNIX_EPOCH.checked_sub(span) } else { UNIX_EPOCH.checked_add(span) }
        });
        time.map(Timestamp).ok_or_else(|| E::custom("the time is out of range"))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, from: D) -> Result<Timestamp, D::Error> {
        let (tag, data) = from.deserialize_tuple(2, PartsVisitor)?;
        let bits = data.iter().fold(0, |bits, byte| (bits << 8) | i128::from(*byte));
        let shift = if data.len() == 12 { 64 } else { 34 };
        let (seconds, nanos) = ((bits & ((1 << shift) - 1)) as i64, bits >> shift);
        if tag != TIMESTAMP || !matches!(data.len(), 4 | 8 | 12) || nanos >= NANOS_PER_SECOND {
            return Err(de::Error::custom("the MessagePack extension is not a timestamp"));
        }
        self.visit_i128(i128::from(seconds) * NANOS_PER_SECOND + nanos)
    }
}

impl<'de> Deserialize<'de> for Timestamp {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_newtype_struct(rmp_serde::MSGPACK_EXT_STRUCT_NAME, TimestampVisitor)
    }
}

impl Serialize for Array<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match Value::from_array(self).map_err(ser::Error::custom)? {
            Value::Array(data) => write(out, ARRAY, &data),
            _ => unreachable!("from_array returns an array"),
        }
    }
}

struct ArrayVisitor;

impl<'de> de::Visitor<'de> for ArrayVisitor {
    type Value = Array<'de>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an n-dimensional array")
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, from: D) -> Result<Array<'de>, D::Error> {
        let (ARRAY, encoded) = <(i8, &[u8])>::deserialize(from)? else {
            return Err(de::Error::custom("the MessagePack extension is not an array"));
        };
        let value = Value::Array(encoded.into());
        let Array { dtype, shape, data } = value.to_array().map_err(de::Error::custom)?;
        Ok(Array { dtype, shape, data: &encoded[encoded.len() - data.len()..] })
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Array<'a> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_newtype_struct(rmp_serde::MSGPACK_EXT_STRUCT_NAME, ArrayVisitor)
    }
}
