// SPDX-License-Identifier: Apache-2.0
//! Refuses the values that would be stored as null, and then read back as other values.

use std::any::type_name;

use serde::ser::{self, Serialize, Serializer};

use crate::error::Location;
use crate::{Error, Result};

const NESTED: &str = "Some(None) or Some(null) would read back as None; write None, or use an enum";
const UNIT: &str = "a flattened variant without data leaves no cell; give its enum a serde tag";
pub const ENTRY: &str = "a null in a flattened map would read back as no entry; remove the entry";

/// Where a value is stored. As a serializer, it returns whether the value is null.
#[derive(Clone, Copy, PartialEq)]
pub enum Place {
    Document,
    Row,
    /// A row that uses `flatten`.
    FlatRow,
    /// The cells of an update.
    Patch,
    /// One of those, which `Some(None)` clears.
    PatchCell,
    /// Serde's buffer, which has no 128-bit integers.
    Buffer,
    /// A duration column, which returns seconds.
    Duration,
}

/// `packed` is the value's MessagePack, in which most values show that they have no null.
pub fn check(value: &(impl Serialize + ?Sized), packed: &[u8], place: Place) -> Result<()> {
    const NIL: u8 = 0xc0;
    if packed.contains(&NIL) { value.serialize(place).map(drop) } else { Ok(()) }
}

impl Place {
    fn item<T: Serialize + ?Sized>(self, value: &T) -> Result<()> {
        let inner = match self {
            Self::Patch => Self::PatchCell,
            Self::Buffer | Self::Duration => self,
            _ => Self::Document,
        };
        value.serialize(inner).map(drop)
    }

    fn locate(self, name: impl std::fmt::Display, error: Error) -> Error {
        if matches!(self, Self::Row | Self::FlatRow | Self::Patch) {
            error.at(Location::Column(name.to_string()))
        } else {
            error.within(format_args!("field {name}"))
        }
    }

    fn field<T: Serialize + ?Sized>(self, name: &str, value: &T) -> Result<()> {
        self.item(value).map_err(|error| self.locate(format_args!("{name:?}"), error))
    }
}

macro_rules! methods {
    ($null:literal: $($method:ident($($type:ty),*),)*) => {$(
        fn $method(self, $(_: $type),*) -> Result<bool> {
            Ok($null)
        }
    )*};
    ($($method:ident($($type:ty),*) -> $compound:ident,)*) => {$(
        type $compound = Self;
        fn $method(self, $(_: $type),*) -> Result<Self> {
            Ok(self)
        }
    )*};
}

impl Serializer for Place {
    type Ok = bool;
    type Error = Error;
    type SerializeMap = Self;

    fn serialize_map(self, len: Option<usize>) -> Result<Self> {
        Ok(if self == Self::Row && len.is_none() { Self::FlatRow } else { self })
    }

    fn serialize_i128(self, _: i128) -> Result<bool> {
        if self == Self::Buffer { Err(Error::mismatch("128 bits")) } else { Ok(false) }
    }

    fn serialize_u128(self, _: u128) -> Result<bool> {
        self.serialize_i128(0)
    }

    fn collect_str<T: std::fmt::Display + ?Sized>(self, value: &T) -> Result<bool> {
        let name = type_name::<T>();
        let is_span = self == Self::Duration && name.contains("jiff") && name.ends_with("::Span");
        if is_span && value.to_string().contains(['Y', 'W', 'D', 'H', 'M']) {
            return Err(Error::mismatch("units"));
        }
        Ok(false)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<bool> {
        match value.serialize(self)? {
            true if self != Self::PatchCell => Err(Error::mismatch(NESTED)),
            is_null => Ok(is_null),
        }
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Result<bool> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &str,
        _: u32,
        name: &str,
        value: &T,
    ) -> Result<bool> {
        self.field(name, value)?;
        if self == Self::Row && value.serialize(Self::Document)? {
            return Err(Error::mismatch("the variant leaves no cell; give its enum a serde tag"));
        }
        Ok(false)
    }

    methods! { true: serialize_none(), serialize_unit(), }

    methods! { false:
        serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64),
        serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64),
        serialize_f32(f32), serialize_f64(f64),
        serialize_bool(bool), serialize_char(char), serialize_str(&str), serialize_bytes(&[u8]),
        serialize_unit_struct(&str), serialize_unit_variant(&str, u32, &str),
    }

    methods! {
        serialize_seq(Option<usize>) -> SerializeSeq,
        serialize_tuple(usize) -> SerializeTuple,
        serialize_struct(&str, usize) -> SerializeStruct,
        serialize_tuple_struct(&str, usize) -> SerializeTupleStruct,
        serialize_tuple_variant(&str, u32, &str, usize) -> SerializeTupleVariant,
        serialize_struct_variant(&str, u32, &str, usize) -> SerializeStructVariant,
    }
}

macro_rules! compounds {
    ($($compound:ident::$method:ident => $check:ident($($name:ident)?) $({$($more:item)*})?,)*) => {$(
        impl ser::$compound for Place {
            type Ok = bool;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: &str,)? value: &T) -> Result<()> {
                self.$check($($name,)? value)
            }

            fn end(self) -> Result<bool> {
                Ok(false)
            }

            $($($more)*)?
        }
    )*};
}

compounds! {
    SerializeSeq::serialize_element => item(),
    SerializeTuple::serialize_element => item(),
    SerializeTupleStruct::serialize_field => item(),
    SerializeTupleVariant::serialize_field => item(),
    SerializeStruct::serialize_field => field(name),
    SerializeStructVariant::serialize_field => field(name),
    SerializeMap::serialize_value => item() {
        fn serialize_key<T: Serialize + ?Sized>(&mut self, _: &T) -> Result<()> {
            Ok(())
        }

        fn serialize_entry<K, V>(&mut self, key: &K, value: &V) -> Result<()>
        where
            K: Serialize + ?Sized,
            V: Serialize + ?Sized,
        {
            let is_row = matches!(self, Self::Row | Self::FlatRow);
            // The name of a struct's field is a str, which a map cannot have as its key.
            let is_entry = *self == Self::FlatRow && type_name::<K>() != type_name::<str>();
            // For the user's own nullable type, the table's definition decides; see `missing`.
            let kind = type_name::<V>().trim_start_matches('&');
            let is_entry = is_entry && (kind.starts_with("core::") || kind.starts_with("serde"));
            let checked = if is_row && type_name::<V>() == type_name::<()>() {
                Err(Error::mismatch(UNIT))
            } else if is_entry && matches!(value.serialize(Self::Document), Ok(true)) {
                Err(Error::mismatch(ENTRY))
            } else {
                self.item(value)
            };
            checked.map_err(|e| self.locate(serde_json::to_string(key).unwrap_or_default(), e))
        }
    },
}
