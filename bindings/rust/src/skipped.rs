// SPDX-License-Identifier: Apache-2.0
//! Finds the fields that `skip_serializing_if` omits, and the types of the others. MessagePack keeps
//! no trace of either.

use std::any::type_name;
use std::fmt::Error;

use serde::ser::{Impossible, Serialize, SerializeMap, SerializeStruct, Serializer};

use crate::nulls::Place;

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
    match row.serialize(Skipped {
        names: Vec::new(),
        flattened: &mut flattened,
        types: None,
        filter: Filter::All,
    }) {
        Ok(names) => Outline::Struct(names),
        Err(_) if flattened => Outline::Flattened,
        Err(_) => Outline::Other,
    }
}

/// Returns the name and the type of each field that a struct or a map serializes.
pub fn field_types(row: &impl Serialize) -> Types {
    select(row, Filter::All)
}

/// Returns the fields that serialize as null.
pub fn null_fields(row: &impl Serialize) -> Vec<String> {
    select(row, Filter::NullField).into_iter().map(|field| field.0).collect()
}

/// Returns the keys of the maps that a row flattens.
pub fn entries(row: &impl Serialize) -> Vec<String> {
    select(row, Filter::Entry).into_iter().map(|field| field.0).collect()
}

/// Returns the fields whose values a place cannot hold.
pub fn unfit(row: &impl Serialize, place: Place) -> Vec<String> {
    select(row, Filter::Unfit(place)).into_iter().map(|field| field.0).collect()
}

#[derive(Clone, Copy)]
enum Filter {
    All,
    NullField,
    Entry,
    Unfit(Place),
}

impl Filter {
    fn accepts<T: Serialize + ?Sized>(self, value: &T) -> bool {
        match self {
            Self::All | Self::Entry => true,
            Self::NullField => matches!(value.serialize(Place::Document), Ok(true)),
            Self::Unfit(place) => {
                value.serialize(place).is_err() && value.serialize(Place::Document).is_ok()
            }
        }
    }
}

fn select(row: &impl Serialize, filter: Filter) -> Types {
    let mut types = Vec::new();
    row.serialize(Skipped {
        names: Vec::new(),
        flattened: &mut false,
        types: Some(&mut types),
        filter,
    })
    .ok();
    types
}

struct Skipped<'a> {
    names: Names,
    flattened: &'a mut bool,
    types: Option<&'a mut Types>,
    filter: Filter,
}

impl SerializeMap for Skipped<'_> {
    type Ok = Names;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        let name = serde_json::to_value(key).map_err(|_| Error)?;
        self.types
            .as_mut()
            .ok_or(Error)?
            .push((name.as_str().ok_or(Error)?.into(), type_name::<T>()));
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let types = self.types.as_mut().ok_or(Error)?;
        let (name, key) = types.pop().ok_or(Error)?;
        // The entries of a flattened map are not fields.
        let is_field = key == type_name::<str>();
        if matches!((self.filter, is_field), (Filter::NullField, false) | (Filter::Entry, true)) {
            return Ok(());
        }
        types.extend(self.filter.accepts(value).then_some((name, type_name::<T>())));
        Ok(())
    }

    fn end(self) -> Result<Names, Error> {
        Ok(self.names)
    }
}

impl SerializeStruct for Skipped<'_> {
    type Ok = Names;
    type Error = Error;

    fn serialize_field<T: Serialize + ?Sized>(
        &mut self,
        name: &str,
        value: &T,
    ) -> Result<(), Error> {
        if let Some(types) = self.types.as_mut().filter(|_| self.filter.accepts(value)) {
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
