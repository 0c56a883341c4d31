// SPDX-License-Identifier: Apache-2.0
//! The error type.

use std::{fmt, io, mem::MaybeUninit};

use serde::de::{Expected, Unexpected};

use crate::{ErrorKind, buffered, ffi::text_at, padding, remedies, reshape::Refusal, sys};

pub(crate) const MISSING: &str = "it is missing; use an Option or #[serde(default)]";

/// The result of a call.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a call failed. Match on [`Error::kind`], and show the message to users.
#[derive(Clone, Debug)]
pub struct Error {
    kind: ErrorKind,
    message: Box<str>,
}

impl Error {
    pub(crate) fn new(kind: ErrorKind, message: impl fmt::Display) -> Self {
        Self { kind, message: message.to_string().into() }
    }

    fn of_library(kind: ErrorKind, message: String) -> Self {
        // Each lookup of an absent key and each scan ends with one of these, so they must be cheap.
        let is_routine =
            matches!(kind, ErrorKind::NotFound | ErrorKind::End) && !message.contains(':');
        Self::new(kind, if is_routine { message } else { remedies::in_rust(message) })
    }

    pub(crate) fn is_in_column(&self, name: &str) -> bool {
        self.message.starts_with(&format!("column {name:?}: "))
    }

    pub(crate) fn mismatch(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Type, message)
    }

    pub(crate) fn missing(column: &str) -> Self {
        Self::mismatch(format_args!("column {column:?}: {MISSING}"))
    }

    pub(crate) fn within(self, place: impl fmt::Display) -> Self {
        Self::new(self.kind, format_args!("{place}: {self}"))
    }

    /// The cause.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }
}

#[inline]
pub(crate) fn checked(call: impl FnOnce(*mut sys::meshsync_error) -> i32) -> Result<()> {
    let mut error = MaybeUninit::<sys::meshsync_error>::uninit();
    let error = error.as_mut_ptr();
    // SAFETY: only the message is read. It is empty unless the call stores another C string.
    unsafe {
        let message = (&raw mut (*error).message).cast::<std::ffi::c_char>();
        message.write(0);
        match call(error) {
            sys::MESHSYNC_OK => Ok(()),
            status => {
                let message = if *message == 0 { sys::meshsync_strerror(status) } else { message };
                Err(Error::of_library(status.into(), text_at(message)))
            }
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

impl serde::ser::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self::mismatch(message)
    }
}

impl serde::de::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Self {
        buffered::report_refusal(Refusal::Other(message.to_string()));
        Self::mismatch(message)
    }

    fn duplicate_field(name: &'static str) -> Self {
        padding::report_repeated(name);
        buffered::report_refusal(Refusal::Duplicate(name));
        Self::mismatch(format_args!(
            "column {name:?} and its alias disagree; move or clear the old cell with update()"
        ))
    }

    fn invalid_type(found: Unexpected<'_>, wanted: &dyn Expected) -> Self {
        buffered::report_mismatch(found, wanted);
        Self::mismatch(format_args!("invalid type: {found}, expected {wanted}"))
    }

    fn missing_field(name: &'static str) -> Self {
        padding::report_missing(name);
        Self::missing(name)
    }
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        let kind = match error.kind {
            ErrorKind::Invalid => io::ErrorKind::InvalidInput,
            ErrorKind::NotFound => io::ErrorKind::NotFound,
            ErrorKind::Timeout => io::ErrorKind::TimedOut,
            ErrorKind::DiskFull | ErrorKind::StoreFull => io::ErrorKind::StorageFull,
            ErrorKind::Permission | ErrorKind::Refused => io::ErrorKind::PermissionDenied,
            _ => io::ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}
