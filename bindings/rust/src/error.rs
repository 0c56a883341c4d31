// SPDX-License-Identifier: Apache-2.0
//! The error type.

use std::{fmt, io, mem::MaybeUninit};

use serde::de::{Expected, Unexpected};

use crate::{ErrorKind, Reason, buffered, ffi::text_at, padding, remedies, reshape::Refusal, sys};

pub(crate) const MISSING: &str = "it is missing; use an Option or #[serde(default)]";

/// The result of a call.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a call failed. Match on [`Error::kind`] and [`Error::reason`]. The message is for people,
/// and its wording may change.
#[derive(Clone, Debug)]
pub struct Error {
    kind: ErrorKind,
    reason: Reason,
    message: Box<str>,
    /// The places that precede the message, outermost first.
    places: Vec<Location>,
}

/// Where in a row or a table an error has occurred.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Location {
    /// The name of a column, in quotes.
    Column(String),
    Other(String),
}

impl Location {
    pub(crate) fn column(name: &str) -> Self {
        Self::Column(format!("{name:?}"))
    }
}

impl Error {
    pub(crate) fn new(kind: ErrorKind, message: impl fmt::Display) -> Self {
        Self { kind, reason: Reason::None, message: message.to_string().into(), places: Vec::new() }
    }

    fn of_library(kind: ErrorKind, reason: Reason, message: String) -> Self {
        // Each lookup of an absent key and each scan ends with one of these, so they must be cheap.
        let is_routine =
            matches!(kind, ErrorKind::NotFound | ErrorKind::End) && !message.contains(':');
        let message = if is_routine { message } else { remedies::in_rust(message) };
        Self { kind, reason, message: message.into(), places: Vec::new() }
    }

    pub(crate) fn is_in_column(&self, name: &str) -> bool {
        self.places.first() == Some(&Location::column(name))
    }

    pub(crate) fn places(&self) -> &[Location] {
        &self.places
    }

    /// Keeps the places, and replaces the rest.
    pub(crate) fn into_mismatch(self, message: &str) -> Self {
        Self { places: self.places, ..Self::mismatch(message) }
    }

    pub(crate) fn because(self, reason: Reason) -> Self {
        Self { reason, ..self }
    }

    pub(crate) fn mismatch(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Type, message)
    }

    pub(crate) fn missing(column: &str) -> Self {
        Self::mismatch(MISSING).in_column(column)
    }

    pub(crate) fn within(self, place: impl fmt::Display) -> Self {
        self.at(Location::Other(place.to_string()))
    }

    pub(crate) fn in_column(self, name: &str) -> Self {
        self.at(Location::column(name))
    }

    pub(crate) fn at(mut self, place: Location) -> Self {
        self.places.insert(0, place);
        self
    }

    /// The cause.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// The cause in more detail, or [`Reason::None`].
    pub fn reason(&self) -> Reason {
        self.reason
    }
}

#[inline]
pub(crate) fn checked(call: impl FnOnce(*mut sys::meshsync_error) -> i32) -> Result<()> {
    let mut error = MaybeUninit::<sys::meshsync_error>::uninit();
    let error = error.as_mut_ptr();
    // SAFETY: the message is empty unless the call has written the error. Only then is the rest read.
    unsafe {
        let message = (&raw mut (*error).message).cast::<std::ffi::c_char>();
        message.write(0);
        match call(error) {
            sys::MESHSYNC_OK => Ok(()),
            status => {
                let reason = if *message == 0 { 0 } else { sys::meshsync_error_reason(error) };
                let message = if *message == 0 { sys::meshsync_strerror(status) } else { message };
                Err(Error::of_library(status.into(), reason.into(), text_at(message)))
            }
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for place in &self.places {
            match place {
                Location::Column(name) => write!(f, "column {name}: ")?,
                Location::Other(text) => write!(f, "{text}: ")?,
            }
        }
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
