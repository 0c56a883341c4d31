// SPDX-License-Identifier: Apache-2.0
//! Conversions between Rust's types and those of the C API.

use std::ffi::{CStr, CString, c_char};
use std::os::unix::ffi::OsStrExt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::{Error, ErrorKind, Result, sys};

/// Calls a C function with an error struct as its last argument.
macro_rules! call {
    ($function:ident($($argument:expr),* $(,)?)) => {
        $crate::error::checked(|error| $crate::sys::$function($($argument,)* error))
    };
}

/// Like `call!`, but also passes an output before the error struct, and returns it.
macro_rules! output {
    ($function:ident($($argument:expr),* $(,)?)) => {{
        let mut out = Default::default();
        call!($function($($argument,)* &mut out)).map(|()| out)
    }};
}

/// Like `output!`, for a handle.
macro_rules! handle {
    ($function:ident($($argument:expr),* $(,)?)) => {{
        let mut out = std::ptr::null_mut();
        call!($function($($argument,)* &mut out)).map(|()| out)
    }};
}

macro_rules! c_enum {
    ($name:ident $summary:literal $($variant:ident = $constant:ident,)*) => {
        #[doc = $summary]
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum $name {
            $(#[doc = concat!("`", stringify!($constant), "` in the C API.")] $variant,)*
            /// A number that only a later release defines.
            Unknown(i32),
        }

        impl From<i32> for $name {
            fn from(number: i32) -> Self {
                match number {
                    $(sys::$constant => Self::$variant,)*
                    _ => Self::Unknown(number),
                }
            }
        }

        impl From<$name> for i32 {
            fn from(value: $name) -> Self {
                match value {
                    $($name::$variant => sys::$constant,)*
                    $name::Unknown(number) => number,
                }
            }
        }
    };
}

/// Defines 32 bytes that print in hexadecimal.
macro_rules! hex_type {
    ($name:ident, $summary:literal) => {
        #[doc = $summary]
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub [u8; 32]);

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
        }
    };
}

/// Wraps an opaque struct that the library converts to and from text.
macro_rules! text_type {
    ($name:ident($raw:ident), $format:ident, $parse:ident, $summary:literal) => {
        #[doc = concat!($summary, " Convert it with `to_string` and `parse`.")]
        #[derive(Clone, Copy, Default)]
        pub struct $name(pub(crate) sys::$raw);

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                let mut out = [0; 2 * size_of::<sys::$raw>()];
                // SAFETY: the text has at most two characters per byte.
                unsafe { sys::$format(&self.0, out.as_mut_ptr()) };
                f.pad(&$crate::ffi::text(&out))
            }
        }

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{}({self})", stringify!($name))
            }
        }

        impl std::str::FromStr for $name {
            type Err = $crate::Error;
            fn from_str(text: &str) -> Result<Self> {
                let text = $crate::ffi::c_string(text)?;
                // SAFETY: the text outlives the call.
                unsafe { output!($parse(text.as_ptr())) }.map(Self)
            }
        }

        impl PartialEq for $name {
            fn eq(&self, other: &Self) -> bool {
                self.0.bytes[..self.0.len as usize] == other.0.bytes[..other.0.len as usize]
            }
        }

        impl Eq for $name {}
    };
}

/// The library's longest duration, 100 years.
const DURATION_MS_MAX: u128 = 36_525 * 86_400_000;

/// Rounds up, because 0 often selects a default.
pub fn millis(duration: Duration) -> u64 {
    duration.as_nanos().div_ceil(1_000_000).min(DURATION_MS_MAX) as u64
}

pub fn hlc_time(hlc: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(hlc >> 16)
}

pub fn c_string(text: impl Into<Vec<u8>>) -> Result<CString> {
    CString::new(text)
        .map_err(|_| Error::new(ErrorKind::Invalid, "a name or text has a zero byte; remove it"))
}

pub fn c_path(path: &std::path::Path) -> Result<CString> {
    c_string(path.as_os_str().as_bytes())
}

pub fn or_null(text: &Option<CString>) -> *const c_char {
    text.as_deref().map_or(std::ptr::null(), CStr::as_ptr)
}

pub fn text(buffer: &[c_char]) -> String {
    let bytes = buffer.iter().take_while(|c| **c != 0).flat_map(|c| c.to_ne_bytes());
    String::from_utf8_lossy(&bytes.collect::<Vec<_>>()).into_owned()
}

/// The pointer must be null or point to a zero-terminated string.
pub unsafe fn text_at(text: *const c_char) -> String {
    if text.is_null() {
        return String::new();
    }
    // SAFETY: the caller guarantees it.
    unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned()
}

#[inline]
pub fn bytes(slice: &[u8]) -> sys::meshsync_bytes {
    sys::meshsync_bytes { data: slice.as_ptr(), len: slice.len() }
}

/// The items must stay unchanged for `'a`. The pointer may be null if there are none.
#[inline]
pub unsafe fn slice<'a, T>(data: *const T, len: usize) -> &'a [T] {
    // SAFETY: the caller guarantees it.
    if len == 0 { &[] } else { unsafe { std::slice::from_raw_parts(data, len) } }
}

/// Turns one kind of error into `None`.
pub fn unless<T>(kind: ErrorKind, result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind() == kind => Ok(None),
        other => other.map(Some),
    }
}

/// Collects the results of a function that takes an index.
pub fn list<T>(mut at: impl FnMut(u32) -> Result<T>) -> Result<Vec<T>> {
    (0..).map_while(|index| unless(ErrorKind::End, at(index)).transpose()).collect()
}
