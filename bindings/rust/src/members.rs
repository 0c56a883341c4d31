// SPDX-License-Identifier: Apache-2.0
//! Refuses a struct that lacks a member of its column, because a write replaces the whole cell.
//! MessagePack does not tell such a struct from a map, or from one that skips a field.

use serde::ser::{self, Serialize, Serializer};

use crate::ffi::{slice, text_at};
use crate::{Error, Result, sys};

type Type = sys::meshsync_type;

fn has_members(type_: &Type) -> bool {
    matches!(type_.kind, sys::MESHSYNC_KIND_STRUCT | sys::MESHSYNC_KIND_MAP)
}

pub fn check<'a>(
    row: &impl Serialize,
    columns: impl Iterator<Item = (&'a String, &'a Type)>,
) -> Result<()> {
    let nested = columns.filter(|column| has_members(column.1));
    let unseen = Vec::from_iter(nested.map(|(name, type_)| (name.clone(), *type_)));
    if unseen.is_empty() { Ok(()) } else { row.serialize(Walk { unseen, ..Walk::default() }) }
}

/// Visits a row, which has no type, or a value in it.
#[derive(Default)]
struct Walk {
    type_: Type,
    unseen: Vec<(String, Type)>,
    is_struct: bool,
    key: String,
}

fn visit<T: Serialize + ?Sized>(type_: Type, value: &T) -> Result<()> {
    if !has_members(&type_) {
        return Ok(());
    }
    let mut first = std::ptr::null();
    // SAFETY: the members and their names are valid until the process ends.
    let unseen = unsafe {
        let count = sys::meshsync_type_members(&type_, &mut first);
        slice(first, count).iter().map(|one| (text_at(one.name), one.type_)).collect()
    };
    value.serialize(Walk { type_, unseen, ..Walk::default() })
}

impl Walk {
    fn item<T: Serialize + ?Sized>(&self, value: &T) -> Result<()> {
        visit(self.type_, value)
    }

    fn field<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result<()> {
        let type_ = if self.type_.kind == sys::MESHSYNC_KIND_MAP {
            self.unseen.last().map(|value| value.1)
        } else {
            self.unseen.iter().position(|one| one.0 == name).map(|at| self.unseen.remove(at).1)
        };
        visit(type_.unwrap_or_default(), value).map_err(|error| {
            if has_members(&self.type_) {
                error.within(format_args!("field {name:?}"))
            } else {
                error.in_column(name)
            }
        })
    }

    fn entry<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        let name = std::mem::take(&mut self.key);
        self.field(&name, value)
    }

    fn finish(self) -> Result<()> {
        match self.unseen.first() {
            Some((name, _)) if self.is_struct && self.type_.kind == sys::MESHSYNC_KIND_STRUCT => {
                Err(Error::mismatch(format!(
                    "the struct lacks the member {name:?}, which the write would clear; add the \
                     field, or use a map"
                )))
            }
            _ => Ok(()),
        }
    }
}

macro_rules! methods {
    ($($method:ident($($type:ty),*),)*) => {$(
        fn $method(self, $(_: $type),*) -> Result<()> {
            Ok(())
        }
    )*};
    ($($method:ident($($type:ty),*) -> $compound:ident,)*) => {$(
        type $compound = Self;
        fn $method(self, $(_: $type),*) -> Result<Self> {
            Ok(self)
        }
    )*};
}

impl Serializer for Walk {
    type Ok = ();
    type Error = Error;
    type SerializeStruct = Self;
    type SerializeMap = Self;

    fn serialize_struct(self, _: &str, _: usize) -> Result<Self> {
        Ok(Self { is_struct: true, ..self })
    }

    /// Unlike a real map, a struct with flattened fields has no known length.
    fn serialize_map(self, len: Option<usize>) -> Result<Self> {
        Ok(Self { is_struct: len.is_none(), ..self })
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<()> {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Result<()> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        mut self,
        _: &str,
        _: u32,
        name: &str,
        value: &T,
    ) -> Result<()> {
        self.field(name, value)
    }

    methods! {
        serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64),
        serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64),
        serialize_f32(f32), serialize_f64(f64), serialize_none(), serialize_unit(),
        serialize_bool(bool), serialize_char(char), serialize_str(&str), serialize_bytes(&[u8]),
        serialize_unit_struct(&str), serialize_unit_variant(&str, u32, &str),
    }

    methods! {
        serialize_seq(Option<usize>) -> SerializeSeq,
        serialize_tuple(usize) -> SerializeTuple,
        serialize_tuple_struct(&str, usize) -> SerializeTupleStruct,
        serialize_tuple_variant(&str, u32, &str, usize) -> SerializeTupleVariant,
        serialize_struct_variant(&str, u32, &str, usize) -> SerializeStructVariant,
    }
}

macro_rules! compounds {
    ($($compound:ident::$method:ident => $check:ident($($name:ident)?) $({$more:item})?,)*) => {$(
        impl ser::$compound for Walk {
            type Ok = ();
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: &str,)? value: &T) -> Result<()> {
                self.$check($($name,)? value)
            }

            fn end(self) -> Result<()> {
                self.finish()
            }

            $($more)?
        }
    )*};
}

compounds! {
    SerializeSeq::serialize_element => item(),
    SerializeTuple::serialize_element => item(),
    SerializeTupleStruct::serialize_field => item(),
    SerializeTupleVariant::serialize_field => item(),
    SerializeStructVariant::serialize_field => field(name),
    SerializeStruct::serialize_field => field(name) {
        fn skip_field(&mut self, name: &str) -> Result<()> {
            self.field(name, &())
        }
    },
    SerializeMap::serialize_value => entry() {
        fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
            let key = serde_json::to_value(key).unwrap_or_default();
            self.key = key.as_str().map_or_else(|| key.to_string(), String::from);
            Ok(())
        }
    },
}
