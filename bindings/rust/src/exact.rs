// SPDX-License-Identifier: Apache-2.0
//! Checks each number on its way from a deserializer to a visitor, which would cast it with `as`.

use std::{any::type_name, collections::BTreeMap, fmt};

use serde::de::value::UnitDeserializer;
use serde::de::{self, Deserialize, DeserializeSeed, Deserializer, Visitor};

use crate::buffered::{self, Action, LOST, Number, Route, Watched};
use crate::cell::RAW_JSON;
use crate::padding::{self, Level};

const ROUNDED: &str = "the number would be rounded; use a wider type";

/// The integers beyond 64 bits in a JSON text, which serde_json reports as floats. Maps the bits
/// of each float to whether it has the digits of the integer.
pub struct WideIntegers(BTreeMap<u64, bool>);

impl WideIntegers {
    pub fn of(json: &[u8]) -> Self {
        let (mut quoted, mut escaped, mut found) = (false, false, BTreeMap::new());
        let words = json.split(|&byte| {
            quoted ^= byte == b'"' && !escaped;
            escaped = byte == b'\\' && !escaped;
            quoted || !matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E')
        });
        let long = words.filter(|word| word.len() > u64::MAX.ilog10() as usize);
        for word in long.flat_map(std::str::from_utf8) {
            let fits = word.parse::<i64>().is_ok() || word.parse::<u64>().is_ok();
            if let (false, Ok(x)) = (fits || word.contains(['.', 'e', 'E']), word.parse::<f64>()) {
                *found.entry(x.to_bits()).or_insert(true) &=
                    word == x.to_string() || word == format!("{x:.0}");
            }
        }
        Self(found)
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Wanted {
    F32,
    F64,
    Any,
    Ignored,
    Other,
}

impl Wanted {
    fn is_float(self) -> bool {
        matches!(self, Self::F32 | Self::F64)
    }
}

/// Wraps a deserializer, and in turn each visitor, seed and accessor below it.
pub struct Exact<'a, T> {
    inner: T,
    json: Option<&'a WideIntegers>,
    wanted: Wanted,
}

pub fn exact<T>(inner: T, json: Option<&WideIntegers>) -> Exact<'_, T> {
    Exact { inner, json, wanted: Wanted::Other }
}

/// Wraps the visitor that was passed to a method such as `deserialize_f32`.
pub fn visitor<'a, V>(method: &str, inner: V, json: Option<&'a WideIntegers>) -> Exact<'a, V> {
    let wanted = match method {
        "deserialize_f32" => Wanted::F32,
        "deserialize_f64" => Wanted::F64,
        "deserialize_any" => Wanted::Any,
        "deserialize_ignored_any" => Wanted::Ignored,
        _ => Wanted::Other,
    };
    Exact { inner, json, wanted }
}

impl<T> Exact<'_, T> {
    /// JSON may also hold an `f32` as its shortest decimal, such as 0.1.
    fn keeps_float(&self, x: f64) -> bool {
        self.wanted != Wanted::F32
            || x.is_nan()
            || f64::from(x as f32) == x
            || self.json.is_some() && (x as f32).to_string().parse() == Ok(x)
    }

    fn keeps_integer(&self, n: i128) -> bool {
        let x = n as f64;
        !self.wanted.is_float()
            || (x as i128 == n || self.json.is_some() && x.to_string().parse() == Ok(n))
                && self.keeps_float(x)
    }
}

impl<'de, T: Visitor<'de>> Exact<'_, T> {
    /// Passes a number on. `survives` tells whether a cast to `f32` would keep it.
    fn deliver<E: de::Error>(
        self,
        number: Number,
        survives: impl FnOnce(Exact<'_, ()>) -> bool,
        visit: impl FnOnce(T) -> Result<T::Value, E>,
    ) -> Result<T::Value, E> {
        // The buffers of serde and its helper crates are private types, whose paths change.
        let name = type_name::<T::Value>();
        let is_buffer = || name.starts_with("serde") && name != type_name::<serde_json::Value>();
        let narrowest = Exact { inner: (), json: self.json, wanted: Wanted::F32 };
        let route = match self.wanted {
            Wanted::Any if is_buffer() && !survives(narrowest) => Route::Unchecked,
            Wanted::Ignored => Route::Ignored,
            _ => Route::Checked,
        };
        match buffered::report(number, route) {
            Action::Pass => visit(self.inner),
            Action::Mark => self.inner.visit_newtype_struct(UnitDeserializer::new()),
            Action::Replace(x) => self.inner.visit_f64(x),
            Action::Refuse => Err(E::custom(LOST)),
        }
    }
}

macro_rules! pass_visitor {
    ($($method:ident($($name:ident: $type:ty),*),)*) => {$(
        fn $method<V: Visitor<'de>>(self, $($name: $type,)* to: V) -> Result<V::Value, Self::Error> {
            self.inner.$method($($name,)* visitor(stringify!($method), to, self.json)).map_err(Watched)
        }
    )*};
}

impl<'de, T: Deserializer<'de>> Deserializer<'de> for Exact<'_, T> {
    type Error = Watched<T::Error>;

    /// Asked for an `f32`, serde_json would round before the check.
    fn deserialize_f32<V: Visitor<'de>>(self, to: V) -> Result<V::Value, Self::Error> {
        self.inner.deserialize_f64(visitor("deserialize_f32", to, self.json)).map_err(Watched)
    }

    /// MessagePack holds a `RawValue` as a map.
    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        to: V,
    ) -> Result<V::Value, Self::Error> {
        let to = exact(to, self.json);
        if name == RAW_JSON && self.json.is_none() {
            return self.inner.deserialize_map(to).map_err(Watched);
        }
        self.inner.deserialize_newtype_struct(name, to).map_err(Watched)
    }

    /// Rows reach JSON through MessagePack, in which a unit struct is an empty list.
    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        to: V,
    ) -> Result<V::Value, Self::Error> {
        Option::<[(); 0]>::deserialize(self.inner).and_then(|_| to.visit_unit()).map_err(Watched)
    }

    pass_visitor! {
        deserialize_any(), deserialize_ignored_any(), deserialize_identifier(), deserialize_bool(),
        deserialize_i8(), deserialize_i16(), deserialize_i32(), deserialize_i64(),
        deserialize_u8(), deserialize_u16(), deserialize_u32(), deserialize_u64(),
        deserialize_i128(), deserialize_u128(), deserialize_f64(),
        deserialize_char(), deserialize_str(), deserialize_string(), deserialize_bytes(),
        deserialize_byte_buf(), deserialize_option(), deserialize_unit(), deserialize_seq(),
        deserialize_map(), deserialize_tuple(len: usize),
        deserialize_tuple_struct(name: &'static str, len: usize),
        deserialize_struct(name: &'static str, fields: &'static [&'static str]),
        deserialize_enum(name: &'static str, variants: &'static [&'static str]),
    }
}

macro_rules! visits {
    (plain: $($method:ident($($name:ident: $type:ty)?),)*) => {$(
        fn $method<E: de::Error>(self $(, $name: $type)?) -> Result<T::Value, E> {
            self.inner.$method($($name)?)
        }
    )*};
    (keys: $($method:ident($type:ty),)*) => {$(
        fn $method<E: de::Error>(self, x: $type) -> Result<T::Value, E> {
            padding::report_scalar(&x);
            self.inner.$method(x)
        }
    )*};
    (integers: $($method:ident($type:ty),)*) => {$(
        fn $method<E: de::Error>(self, n: $type) -> Result<T::Value, E> {
            padding::report_scalar(&n);
            let wide = n.into();
            if !self.keeps_integer(wide) {
                return Err(E::custom(ROUNDED));
            }
            self.deliver(Number::Whole(wide), |to| to.keeps_integer(wide), |to| to.$method(n))
        }
    )*};
    (nested: $($method:ident($access:ident) $(in $level:expr)?,)*) => {$(
        fn $method<A: de::$access<'de>>(self, from: A) -> Result<T::Value, A::Error> {
            $(let _level = $level;)?
            self.inner.$method(exact(from, self.json)).map_err(|error| error.0)
        }
    )*};
}

impl<'de, T: Visitor<'de>> Visitor<'de> for Exact<'_, T> {
    type Value = T::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    fn visit_f64<E: de::Error>(self, x: f64) -> Result<T::Value, E> {
        let wide = self.json.and_then(|wide| wide.0.get(&x.to_bits()));
        if wide.is_some_and(|same_digits| !same_digits || !self.wanted.is_float()) {
            Err(E::custom("the integer has more than 64 bits; use an i128, a u128 or a RawValue"))
        } else if !x.is_finite() && type_name::<T::Value>() == type_name::<serde_json::Value>() {
            // Its visitor would return null. A TypeId would need a 'static type.
            Err(E::custom("a serde_json::Value cannot hold NaN or infinity; use an f64"))
        } else if self.keeps_float(x) {
            // A buffered NaN or infinity would become null in a serde_json::Value.
            self.deliver(x.into(), |to| x.is_finite() && to.keeps_float(x), |to| to.visit_f64(x))
        } else {
            Err(E::custom(ROUNDED))
        }
    }

    visits! { integers:
        visit_i8(i8), visit_i16(i16), visit_i32(i32), visit_i64(i64),
        visit_u8(u8), visit_u16(u16), visit_u32(u32), visit_u64(u64),
    }

    visits! { keys:
        visit_bool(bool), visit_i128(i128), visit_u128(u128),
        visit_str(&str), visit_borrowed_str(&'de str), visit_string(String),
    }

    visits! { plain:
        visit_none(), visit_unit(),
        visit_bytes(x: &[u8]), visit_borrowed_bytes(x: &'de [u8]), visit_byte_buf(x: Vec<u8>),
    }

    visits! { nested:
        visit_some(Deserializer), visit_newtype_struct(Deserializer),
        visit_seq(SeqAccess) in Level::enter(), visit_enum(EnumAccess) in Level::enter(),
    }

    fn visit_map<A: de::MapAccess<'de>>(self, from: A) -> Result<T::Value, A::Error> {
        padding::visit_map(self.inner, exact(from, self.json)).map_err(|error| error.0)
    }
}

impl<'de, T: DeserializeSeed<'de>> DeserializeSeed<'de> for Exact<'_, T> {
    type Value = T::Value;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<T::Value, D::Error> {
        self.inner.deserialize(exact(from, self.json)).map_err(|error| error.0)
    }
}

macro_rules! pass_seed {
    ($($method:ident -> $result:ty $(=> $first:expr)?,)*) => {
        $(fn $method<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<$result, Self::Error> {
            $($first;)?
            self.inner.$method(exact(seed, self.json)).map_err(Watched)
        })*

        fn size_hint(&self) -> Option<usize> {
            self.inner.size_hint()
        }
    };
}

impl<'de, T: de::SeqAccess<'de>> de::SeqAccess<'de> for Exact<'_, T> {
    type Error = Watched<T::Error>;
    pass_seed! { next_element_seed -> Option<S::Value> => padding::report_item(), }
}

impl<'de, T: de::MapAccess<'de>> de::MapAccess<'de> for Exact<'_, T> {
    type Error = Watched<T::Error>;
    pass_seed! { next_key_seed -> Option<S::Value>, next_value_seed -> S::Value, }
}

impl<'a, 'de, T: de::EnumAccess<'de>> de::EnumAccess<'de> for Exact<'a, T> {
    type Error = Watched<T::Error>;
    type Variant = Exact<'a, T::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<(S::Value, Self::Variant), Self::Error> {
        let (name, content) = self.inner.variant_seed(exact(seed, self.json)).map_err(Watched)?;
        padding::report_key();
        Ok((name, exact(content, self.json)))
    }
}

impl<'de, T: de::VariantAccess<'de>> de::VariantAccess<'de> for Exact<'_, T> {
    type Error = Watched<T::Error>;

    fn unit_variant(self) -> Result<(), Self::Error> {
        self.inner.unit_variant().map_err(Watched)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<S::Value, Self::Error> {
        self.inner.newtype_variant_seed(exact(seed, self.json)).map_err(Watched)
    }

    pass_visitor! { tuple_variant(len: usize), struct_variant(fields: &'static [&'static str]), }
}
