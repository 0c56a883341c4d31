// SPDX-License-Identifier: Apache-2.0
//! Finds the fields that `skip_serializing_if` omits, and the types of the others. MessagePack keeps
//! no trace of either.

use std::any::type_name;
use std::fmt::Error;

use serde::ser::{Impossible, Serialize, SerializeMap, SerializeStruct, Serializer};

type Names = Vec<&'static str>;
type Types = Vec<(String, &'static str)>;
type Other = Impossible<Names, Error>;

/// How a row serializes.
pub enum Outline {
    /// As a struct that has skipped these fields.
    Struct(Names),
    /// As a struct with flattened fields, for which serde does not report them.
    Flattened,
    Other,
}

pub fn outline(row: &impl Serialize) -> Outline {
    let mut flattened = false;
    match row.serialize(Skipped { names: Vec::new(), flattened: &mut flattened, types: None }) {
        Ok(names) => Outline::Struct(names),
        Err(_) if flattened => Outline::Flattened,
        Err(_) => Outline::Other,
    }
}

/// Returns the name and the type of each field that a struct or a map serializes.
pub fn field_types(row: &impl Serialize) -> Types {
    let mut types = Vec::new();
    row.serialize(Skipped { names: Vec::new(), flattened: &mut false, types: Some(&mut types) })
        .ok();
    types
}

struct Skipped<'a> {
    names: Names,
    flattened: &'a mut bool,
    types: Option<&'a mut Types>,
}

impl SerializeMap for Skipped<'_> {
    type Ok = Names;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        let name = serde_json::to_value(key).map_err(|_| Error)?;
        self.types.as_mut().ok_or(Error)?.push((name.as_str().ok_or(Error)?.into(), ""));
        Ok(())
    }

    fn serialize_value<T: ?Sized>(&mut self, _: &T) -> Result<(), Error> {
        self.types.as_mut().and_then(|types| types.last_mut()).ok_or(Error)?.1 = type_name::<T>();
        Ok(())
    }

    fn end(self) -> Result<Names, Error> {
        Ok(self.names)
    }
}

impl SerializeStruct for Skipped<'_> {
    type Ok = Names;
    type Error = Error;

    fn serialize_field<T: ?Sized>(&mut self, name: &str, _: &T) -> Result<(), Error> {
        if let Some(types) = &mut self.types {
            types.push((name.into(), type_name::<T>()));
        }
        Ok(())
    }

    fn skip_field(&mut self, name: &'static str) -> Result<(), Error> {
        self.names.push(name);
        Ok(())
    }

    fn end(self) -> Result<Names, Error> {
        Ok(self.names)
    }
}

macro_rules! not_structs {
    ($result:ty: $($method:ident$(<$generic:ident>)?($($type:ty),*),)*) => {$(
        fn $method$(<$generic: ?Sized>)?(self, $(_: $type),*) -> Result<$result, Error> {
            Err(Error)
        }
    )*};
}

impl Serializer for Skipped<'_> {
    type Ok = Names;
    type Error = Error;
    type SerializeStruct = Self;
    type SerializeSeq = Other;
    type SerializeMap = Self;
    type SerializeTuple = Other;
    type SerializeTupleStruct = Other;
    type SerializeTupleVariant = Other;
    type SerializeStructVariant = Other;

    fn serialize_struct(self, _: &str, _: usize) -> Result<Self, Error> {
        Ok(self)
    }

    /// Unlike a real map, a struct with flattened fields has no known length.
    fn serialize_map(self, len: Option<usize>) -> Result<Self, Error> {
        *self.flattened = len.is_none();
        if self.types.is_some() { Ok(self) } else { Err(Error) }
    }

    fn serialize_some<T: Serialize + ?Sized>(self, row: &T) -> Result<Names, Error> {
        row.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &str,
        row: &T,
    ) -> Result<Names, Error> {
        row.serialize(self)
    }

    not_structs! { Names:
        serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64),
        serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64),
        serialize_f32(f32), serialize_f64(f64), serialize_bool(bool), serialize_char(char),
        serialize_str(&str), serialize_bytes(&[u8]), serialize_none(), serialize_unit(),
        serialize_unit_struct(&str), serialize_unit_variant(&str, u32, &str),
        serialize_newtype_variant<T>(&str, u32, &str, &T),
    }

    not_structs! { Other:
        serialize_seq(Option<usize>), serialize_tuple(usize),
        serialize_tuple_struct(&str, usize), serialize_tuple_variant(&str, u32, &str, usize),
        serialize_struct_variant(&str, u32, &str, usize),
    }
}
