// SPDX-License-Identifier: Apache-2.0
//! Values, and the paths that address them.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use crate::buffered::verified;
use crate::cell::Cell;
use crate::error::checked;
use crate::exact::{WideIntegers, exact};
use crate::ffi::{bytes, list, slice, text_at};
use crate::nulls::{self, Place};
use crate::omitted::restoring;
use crate::{Error, ErrorKind, FileRef, Result, sys};

/// A key (`"a"`, `b"a"`), or a key with nested map fields (`("a", "size", "width")`, [`Path`]).
pub trait AsPath {
    /// Passes the parts to a function. Not a stable interface.
    #[doc(hidden)]
    fn with_parts<T>(&self, then: impl FnOnce(&[Part<'_>]) -> T) -> T;
}

/// A `&[u8]` with the layout of C. Only this module can make one.
#[repr(transparent)]
pub struct Part<'a>(sys::meshsync_bytes, std::marker::PhantomData<&'a [u8]>);

#[inline]
fn part(of: &(impl AsRef<[u8]> + ?Sized)) -> Part<'_> {
    Part(bytes(of.as_ref()), std::marker::PhantomData)
}

#[inline]
pub(crate) fn with_path<T>(path: impl AsPath, then: impl FnOnce(&sys::meshsync_path) -> T) -> T {
    path.with_parts(|parts| {
        then(&sys::meshsync_path { parts: parts.as_ptr().cast(), parts_count: parts.len() })
    })
}

macro_rules! paths {
    ($([$($generics:tt)*] $type:ty, $path:ident => $parts:expr;)*) => {$(
        impl<$($generics)*> AsPath for $type {
            #[inline]
            fn with_parts<T>(&self, then: impl FnOnce(&[Part<'_>]) -> T) -> T {
                let $path = self;
                then(&$parts)
            }
        }
    )*};
}

paths! {
    [] str, key => [part(key)];
    [] String, key => [part(key)];
    [] [u8], key => [part(key)];
    [] Vec<u8>, key => [part(key)];
    [const N: usize] [u8; N], key => [part(key)];
    [A: AsRef<[u8]>, B: AsRef<[u8]>] (A, B), path => [part(&path.0), part(&path.1)];
    [A: AsRef<[u8]>, B: AsRef<[u8]>, C: AsRef<[u8]>] (A, B, C),
        path => [part(&path.0), part(&path.1), part(&path.2)];
    [] Path, path => path.0.iter().map(part).collect::<Vec<_>>();
}

impl<P: AsPath + ?Sized> AsPath for &P {
    #[inline]
    fn with_parts<T>(&self, then: impl FnOnce(&[Part<'_>]) -> T) -> T {
        (**self).with_parts(then)
    }
}

/// A key, followed by any map fields or by a set element.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Path(pub Vec<Vec<u8>>);

impl Path {
    /// Copies a key or a tuple.
    pub fn new(path: impl AsPath) -> Self {
        // SAFETY: a part borrows its bytes.
        let copy = |part: &Part<'_>| unsafe { slice(part.0.data, part.0.len) }.to_vec();
        Self(path.with_parts(|parts| parts.iter().map(copy).collect()))
    }

    /// The encoded path must be readable.
    pub(crate) unsafe fn decode_part(encoded: sys::meshsync_bytes, index: u32) -> Result<Vec<u8>> {
        let (mut out, mut len) = ([0; sys::MESHSYNC_PATH_BYTES_MAX], 0);
        // SAFETY: the buffer has the required size.
        checked(|_| unsafe {
            sys::meshsync_entry_part(encoded, index, out.as_mut_ptr(), &mut len)
        })?;
        Ok(out[..len].to_vec())
    }

    /// The encoded path must be readable.
    pub(crate) unsafe fn decode(encoded: sys::meshsync_bytes) -> Result<Self> {
        // SAFETY: the caller guarantees it.
        list(|index| unsafe { Self::decode_part(encoded, index) }).map(Self)
    }
}

/// A value, which may borrow from a [`crate::ReadTransaction`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Value<'a> {
    /// The null value. Set elements also have it.
    Nil,
    /// A boolean.
    Bool(bool),
    /// An integer, or the sum of a counter.
    Int(i64),
    /// A float.
    Float(f64),
    /// Text.
    Str(Cow<'a, str>),
    /// Uninterpreted bytes.
    Bytes(Cow<'a, [u8]>),
    /// JSON text.
    Json(Cow<'a, str>),
    /// Canonical MessagePack; see [`Value::pack`].
    Msgpack(Cow<'a, [u8]>),
    /// An encoded array; see [`Value::to_array`].
    Array(Cow<'a, [u8]>),
    /// An encoded row; see [`crate::Table::decode`].
    Row(Cow<'a, [u8]>),
    /// A reference to a file.
    File(FileRef),
    /// A map or set; see [`crate::Collection::children`]. It cannot be written.
    Nested,
    /// A type of a later release. It cannot be written.
    Opaque(Cow<'a, [u8]>),
}

/// An n-dimensional array, which Python reads as a NumPy array.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Array<'a> {
    /// The element type, such as `f4`.
    pub dtype: String,
    /// The length of each dimension.
    pub shape: Vec<u64>,
    /// The elements, little-endian and in row-major order.
    pub data: &'a [u8],
}

macro_rules! conversions {
    ($($variant:ident: $($type:ty),*;)*) => {$($(
        impl<'a> From<$type> for Value<'a> {
            #[inline]
            fn from(value: $type) -> Self {
                Self::$variant(value.into())
            }
        }
    )*)*};
}

conversions! {
    Bool: bool;
    Int: i8, i16, i32, i64, u8, u16, u32;
    Float: f32, f64;
    Str: &'a str, &'a String, String;
    Bytes: &'a [u8], &'a Vec<u8>, Vec<u8>;
    File: FileRef;
}

impl<'a, const N: usize> From<&'a [u8; N]> for Value<'a> {
    fn from(value: &'a [u8; N]) -> Self {
        Self::Bytes(value.into())
    }
}

macro_rules! accessors {
    ($($name:ident -> $type:ty: $variant:ident($value:ident) => $result:expr;)*) => {$(
        #[doc = concat!("The content of a [`Value::", stringify!($variant), "`], or a type error.")]
        #[inline]
        pub fn $name(&self) -> Result<$type> {
            match self {
                Self::$variant($value) => Ok($result),
                _ => Err(Error::mismatch(concat!("expected a Value::", stringify!($variant)))),
            }
        }
    )*};
}

/// Encodes structs as maps, and times and ids as text, so that other languages can read them.
pub(crate) fn to_msgpack(value: &(impl Serialize + ?Sized)) -> Result<Vec<u8>> {
    let mut out = rmp_serde::Serializer::new(Vec::new()).with_struct_map().with_human_readable();
    value.serialize(&mut out).map_err(Error::mismatch)?;
    Ok(out.into_inner())
}

pub(crate) fn from_msgpack<'a, T: Deserialize<'a>>(packed: &'a [u8]) -> Result<T> {
    let mut from = rmp_serde::Deserializer::from_read_ref(packed).with_human_readable();
    T::deserialize(exact(&mut from, None)).map_err(Error::mismatch)
}

fn from_json<'a, T: Deserialize<'a>>(text: &'a str) -> serde_json::Result<T> {
    let mut from = serde_json::Deserializer::from_str(text);
    let wide = WideIntegers::of(text.as_bytes());
    let value = T::deserialize(exact(&mut from, Some(&wide))).map_err(|error| error.0)?;
    from.end().map(|()| value)
}

impl Value<'_> {
    accessors! {
        as_bool -> bool: Bool(value) => *value;
        as_i64 -> i64: Int(value) => *value;
        as_f64 -> f64: Float(value) => *value;
        as_str -> &str: Str(value) => value;
        as_bytes -> &[u8]: Bytes(value) => value;
        as_file -> &FileRef: File(value) => value;
    }

    /// Encodes a struct, a list or a map with string keys as MessagePack. `Some(None)` causes
    /// [`ErrorKind::Type`], because it would read back as `None`.
    pub fn pack(value: &(impl Serialize + ?Sized)) -> Result<Value<'static>> {
        let packed = to_msgpack(value)?;
        nulls::check(value, &packed, Place::Document)?;
        let (data, mut out) = (packed.as_ptr().cast(), vec![0; 2 * packed.len()]);
        // SAFETY: the buffer has the required size, and the result points into it.
        unsafe { Value::copy(&output!(meshsync_value_pack(data, packed.len(), out.as_mut_ptr()))?) }
    }

    /// Decodes MessagePack or JSON. A number that does not fit causes [`ErrorKind::Type`].
    /// `Serialize` is needed to check the numbers in flattened structs and in enums.
    pub fn unpack<'v, T: Serialize + Deserialize<'v>>(&'v self) -> Result<T> {
        let read = || match self {
            Self::Msgpack(packed) => verified(|| from_msgpack(packed)),
            Self::Json(text) => verified(|| from_json(text).map_err(Error::mismatch)),
            _ => Err(Error::mismatch("expected a Value::Msgpack or a Value::Json")),
        };
        restoring(&Cell::Null, || (read(), ())).0
    }

    /// Encodes an array.
    pub fn from_array(array: &Array<'_>) -> Result<Value<'static>> {
        let mut raw = sys::meshsync_array { data: bytes(array.data), ..Default::default() };
        raw.dtype = (1..=sys::MESHSYNC_DTYPE_BF16)
            // SAFETY: the names are static.
            .find(|&dtype| unsafe { text_at(sys::meshsync_dtype_name(dtype)) } == array.dtype)
            .ok_or_else(|| Error::new(ErrorKind::Invalid, "expected a dtype such as f4 or i8"))?;
        (raw.shape.get_mut(..array.shape.len()))
            .ok_or_else(|| Error::new(ErrorKind::Limit, "an array has up to 16 dimensions"))?
            .copy_from_slice(&array.shape);
        raw.dims_count = array.shape.len() as u32;
        let mut out = vec![0; sys::MESHSYNC_ARRAY_HEAD_BYTES_MAX + array.data.len()];
        // SAFETY: the buffer has the required size, and the result points into it.
        unsafe { Value::copy(&output!(meshsync_array_pack(&raw, out.as_mut_ptr()))?) }
    }

    /// Decodes an array without copying its elements.
    pub fn to_array(&self) -> Result<Array<'_>> {
        // SAFETY: the elements lie within this value.
        unsafe {
            let raw = output!(meshsync_array_read(&self.raw()))?;
            Ok(Array {
                dtype: text_at(sys::meshsync_dtype_name(raw.dtype)),
                shape: raw.shape[..raw.dims_count as usize].to_vec(),
                data: slice(raw.data.data, raw.data.len),
            })
        }
    }

    /// Copies any borrowed bytes, so that the value can outlive its transaction.
    pub fn into_owned(self) -> Value<'static> {
        match self {
            Self::Nil => Value::Nil,
            Self::Nested => Value::Nested,
            Self::Bool(value) => Value::Bool(value),
            Self::Int(value) => Value::Int(value),
            Self::Float(value) => Value::Float(value),
            Self::File(value) => Value::File(value),
            Self::Str(value) => Value::Str(value.into_owned().into()),
            Self::Bytes(value) => Value::Bytes(value.into_owned().into()),
            Self::Json(value) => Value::Json(value.into_owned().into()),
            Self::Msgpack(value) => Value::Msgpack(value.into_owned().into()),
            Self::Array(value) => Value::Array(value.into_owned().into()),
            Self::Row(value) => Value::Row(value.into_owned().into()),
            Self::Opaque(value) => Value::Opaque(value.into_owned().into()),
        }
    }

    #[inline]
    pub(crate) fn raw(&self) -> sys::meshsync_value {
        let (type_, data, integer, real): (_, &[u8], _, _) = match self {
            Self::Nil => (sys::MESHSYNC_VALUE_NIL, &[], 0, 0.0),
            Self::Bool(value) => (sys::MESHSYNC_VALUE_BOOL, &[], (*value).into(), 0.0),
            Self::Int(value) => (sys::MESHSYNC_VALUE_INT, &[], *value, 0.0),
            Self::Float(value) => (sys::MESHSYNC_VALUE_FLOAT, &[], 0, *value),
            Self::Str(value) => (sys::MESHSYNC_VALUE_STRING, value.as_bytes(), 0, 0.0),
            Self::Json(value) => (sys::MESHSYNC_VALUE_JSON, value.as_bytes(), 0, 0.0),
            Self::Bytes(value) => (sys::MESHSYNC_VALUE_BYTES, value, 0, 0.0),
            Self::Msgpack(value) => (sys::MESHSYNC_VALUE_MSGPACK, value, 0, 0.0),
            Self::Array(value) => (sys::MESHSYNC_VALUE_ARRAY, value, 0, 0.0),
            Self::Row(value) => (sys::MESHSYNC_VALUE_ROW, value, 0, 0.0),
            Self::File(value) => return value.raw(),
            Self::Nested | Self::Opaque(_) => (sys::MESHSYNC_VALUE_OPAQUE, &[], 0, 0.0),
        };
        sys::meshsync_value { bytes: bytes(data), integer, real, type_, reserved: 0 }
    }

    /// The bytes must stay unchanged for the lifetime of the result.
    #[inline]
    pub(crate) unsafe fn borrow(raw: &sys::meshsync_value) -> Result<Self> {
        // SAFETY: the caller guarantees it.
        let data = || unsafe { slice(raw.bytes.data, raw.bytes.len) };
        let text = || std::str::from_utf8(data()).map_err(Error::mismatch);
        Ok(match raw.type_ {
            sys::MESHSYNC_VALUE_NIL => Self::Nil,
            sys::MESHSYNC_VALUE_BOOL => Self::Bool(raw.integer != 0),
            sys::MESHSYNC_VALUE_INT => Self::Int(raw.integer),
            sys::MESHSYNC_VALUE_FLOAT => Self::Float(raw.real),
            sys::MESHSYNC_VALUE_STRING => Self::Str(text()?.into()),
            sys::MESHSYNC_VALUE_JSON => Self::Json(text()?.into()),
            sys::MESHSYNC_VALUE_BYTES => Self::Bytes(data().into()),
            sys::MESHSYNC_VALUE_MSGPACK => Self::Msgpack(data().into()),
            sys::MESHSYNC_VALUE_ARRAY => Self::Array(data().into()),
            sys::MESHSYNC_VALUE_ROW => Self::Row(data().into()),
            sys::MESHSYNC_VALUE_CONTENT => Self::File(FileRef(data().into())),
            _ => Self::Opaque(data().into()),
        })
    }

    /// The bytes must be readable.
    pub(crate) unsafe fn copy(raw: &sys::meshsync_value) -> Result<Value<'static>> {
        // SAFETY: the borrow ends here.
        unsafe { Value::borrow(raw) }.map(Value::into_owned)
    }
}
