// SPDX-License-Identifier: Apache-2.0
//! Converts a row to the user's type, and reads it again if a field needs another form of a cell.
//!
//! For `flatten`, `tag` and `untagged`, serde buffers a cell before it knows the field's type. The
//! buffer holds a time as text, bytes as such, and a missing value as null. A field that needs
//! another form reveals that only in an error, which an untagged enum or an `Option` discards.

use serde::Serialize;
use serde::de::{DeserializeOwned, Expected, Unexpected};

use crate::buffered::{LOST, verified_with_refusals};
use crate::cell::{Cell, DURATION_FIELDS, NANOS_PER_SECOND, TIME_FIELDS};
use crate::extension::{TIMESTAMP, TIMESTAMP_EXPECTED};
use crate::{Error, Result};

/// A form that a field has refused. A time has its text.
#[derive(PartialEq)]
pub enum Refusal {
    Null,
    Bytes,
    TimeForStruct(String),
    TimeForTimestamp(String),
}

impl Refusal {
    pub fn of(found: Unexpected<'_>, wanted: &dyn Expected) -> Option<Self> {
        match found {
            Unexpected::Unit => Some(Self::Null),
            Unexpected::Bytes(_) => Some(Self::Bytes),
            Unexpected::Str(text) => match wanted.to_string().as_str() {
                "struct SystemTime" | "struct Duration" => Some(Self::TimeForStruct(text.into())),
                TIMESTAMP_EXPECTED => Some(Self::TimeForTimestamp(text.into())),
                _ => None,
            },
            _ => None,
        }
    }

    /// Gives a cell the form that the field needs, and returns whether it has changed.
    fn reshape(&self, cell: &mut Cell) -> bool {
        let split =
            |nanos: i128| [nanos.div_euclid(NANOS_PER_SECOND), nanos.rem_euclid(NANOS_PER_SECOND)];
        *cell = match (self, &mut *cell) {
            // Only a time that was reshaped for a Timestamp is a list of mixed types.
            (_, Cell::List(items)) if !matches!(items[..], [Cell::Int(_), Cell::Bytes(_)]) => {
                return items.iter_mut().fold(false, |any, item| any | self.reshape(item));
            }
            (Self::Bytes, Cell::Bytes(data)) => {
                Cell::List(data.iter().map(|&byte| Cell::Int(byte.into())).collect())
            }
            (Self::TimeForStruct(refused), Cell::Temporal { text, nanos, is_time })
                if refused == text && *nanos >= 0 =>
            {
                let names = if *is_time { TIME_FIELDS } else { DURATION_FIELDS };
                let names = names.map(|name| Cell::Str(name.into()));
                Cell::Map(names.into_iter().zip(split(*nanos).map(Cell::Int)).collect())
            }
            (Self::TimeForTimestamp(refused), Cell::Temporal { text, nanos, is_time: true })
                if refused == text =>
            {
                let [seconds, nanos] = split(*nanos);
                let data = [&(nanos as u32).to_be_bytes()[..], &(seconds as i64).to_be_bytes()];
                Cell::List(vec![Cell::Int(TIMESTAMP.into()), Cell::Bytes(data.concat())])
            }
            _ => return false,
        };
        true
    }
}

fn read<T: Serialize + DeserializeOwned>(row: &Cell) -> (Result<T>, Vec<Refusal>) {
    verified_with_refusals(|| T::deserialize(row))
}

/// Changes the cells that a read has refused, and returns whether there were any.
/// `#[serde(default)]` applies only to absent fields, so a refused null is omitted.
fn adapt<T: Serialize + DeserializeOwned>(
    cells: &mut Vec<(Cell, Cell)>,
    result: &Result<T>,
    refusals: &[Refusal],
) -> bool {
    let is_named = |(name, cell): &(Cell, Cell)| match (name, cell, result) {
        (Cell::Str(name), Cell::Null, Err(error)) => {
            Error::missing(name).to_string() == error.to_string()
        }
        _ => false,
    };
    if let Some(at) = cells.iter().position(is_named) {
        cells.remove(at);
        return true;
    } else if refusals.is_empty() {
        return false;
    }

    // A column that is in the result was refused by one variant of an enum, and taken by another.
    let taken = match result.as_ref().map(Cell::of) {
        Ok(Ok(Cell::Map(taken))) => taken,
        _ => Vec::new(),
    };
    let mut open = Vec::from_iter(0..cells.len());
    open.retain(|&at| taken.iter().all(|(name, _)| *name != cells[at].0));
    let mut reshape = |one: &Refusal| open.iter().any(|&at| one.reshape(&mut cells[at].1));
    if refusals.iter().any(&mut reshape) {
        return true;
    }

    // The error does not tell which null was refused, so they are omitted until it disappears.
    let nulls = |refusals: &[Refusal]| refusals.iter().filter(|one| **one == Refusal::Null).count();
    open.retain(|&at| nulls(refusals) > 0 && cells[at].1 == Cell::Null);
    let mut rest = cells.clone();
    let refused = open.into_iter().rfind(|&at| {
        rest.remove(at);
        nulls(&read::<T>(&Cell::Map(rest.clone())).1) < nulls(refusals)
    });
    refused.map(|at| cells.remove(at)).is_some()
}

pub fn convert<T: Serialize + DeserializeOwned>(mut row: Cell) -> Result<T> {
    let mut earlier = None;
    loop {
        let (result, refusals) = read(&row);
        let Cell::Map(cells) = &mut row else { return result };
        if !adapt(cells, &result, &refusals) {
            let is_lost = |error: &Error| error.to_string().contains(LOST);
            return result.or_else(|error| earlier.filter(|_| !is_lost(&error)).ok_or(error));
        }
        earlier = result.ok().or(earlier);
    }
}
