// SPDX-License-Identifier: Apache-2.0
//! Converts a row to the user's type, and reads it again if a field needs another form of a cell.
//!
//! For `flatten`, `tag` and `untagged`, serde buffers a cell before it knows the field's type. The
//! buffer holds a time as text, bytes as such, and a missing value as null. A field that needs
//! another form reveals that only in an error, which an untagged enum or an `Option` discards.

use serde::Serialize;
use serde::de::{DeserializeOwned, Expected, Unexpected};

use crate::buffered::with_refusals;
use crate::cell::{Cell, DURATION_FIELDS, NANOS_PER_SECOND, TIME_FIELDS};
use crate::error::Location;
use crate::extension::{TIMESTAMP, TIMESTAMP_EXPECTED};
use crate::omitted::restoring;
use crate::{Error, Result, forms};

/// A form that a field has refused. A time has its text.
#[derive(PartialEq)]
pub enum Refusal {
    Null,
    Bytes,
    TimeForStruct(String),
    TimeForTimestamp(String),
    Map,
    /// The row has two columns for this field, through an alias.
    Duplicate(&'static str),
    /// The message of any other error.
    Other(String),
}

impl Refusal {
    pub fn of(found: Unexpected<'_>, wanted: &dyn Expected) -> Self {
        match found {
            Unexpected::Unit => Self::Null,
            Unexpected::Map => Self::Map,
            Unexpected::Bytes(_) => Self::Bytes,
            Unexpected::Str(text) => match wanted.to_string().as_str() {
                "struct SystemTime" | "struct Duration" => Self::TimeForStruct(text.into()),
                TIMESTAMP_EXPECTED => Self::TimeForTimestamp(text.into()),
                _ => Self::Other(String::new()),
            },
            _ => Self::Other(String::new()),
        }
    }

    /// With `flatten`, serde reports an unknown field only as text.
    fn denies(&self, column: &str) -> bool {
        matches!(self, Self::Other(text) if text.starts_with(&format!("unknown field `{column}`")))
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

/// What a read did.
pub struct Attempt {
    /// The result, serialized again.
    pub output: Result<Cell>,
    pub refusals: Vec<Refusal>,
}

/// Stands for the user's type, so that the searches are compiled only once.
pub type Read = fn(&Cell) -> Attempt;

pub fn attempt<T: Serialize + DeserializeOwned>(row: &Cell) -> Attempt {
    let (result, refusals) = restoring(row, || with_refusals(|| T::deserialize(row)));
    Attempt { output: result.map(|value| Cell::of(&value).unwrap_or(Cell::Null)), refusals }
}

/// Returns which of a renamed field's columns to omit. An insert keeps the old column, so its cell
/// counts only if the field cannot have cleared the new one.
fn superseded(read: Read, cells: &[(Cell, Cell)], field: &str, error: &Error) -> Option<usize> {
    let without = |at: usize| Cell::Map([&cells[..at], &cells[at + 1..]].concat());
    let is_current = |at: usize| cells[at].0.as_name() == Some(field);
    let is_alias = |&at: &usize| {
        !is_current(at)
            && read(&without(at)).output.err().is_none_or(|other| {
                other.to_string() != error.to_string()
                    && !cells[at].0.as_name().is_some_and(|name| other.is_in_column(name))
            })
    };
    // Columns are listed oldest first.
    let aliases = Vec::from_iter((0..cells.len()).filter(is_alias));
    let old = *aliases.iter().find(|&&at| cells[at].1 == Cell::Null).or(aliases.first())?;
    let unset = (0..cells.len()).find(|&at| is_current(at) && cells[at].1 == Cell::Null);
    if unset.is_none() || cells[old].1 == Cell::Null || aliases.len() > 1 {
        return Some(old);
    }
    let cleared = forms::fit(read, &without(old)).and_then(|row| read(&row).output);
    let has_value = |row: Cell| row.field(field).is_some_and(|cell| *cell != Cell::Null);
    unset.filter(|_| cleared.map_or(true, has_value))
}

/// Omits the missing values at the path that an error names, in all items of lists.
fn omit_named(cells: &mut Vec<(Cell, Cell)>, path: &[Location]) -> bool {
    fn within(cell: &mut Cell, path: &[Location]) -> bool {
        match cell {
            Cell::List(items) => items.iter_mut().fold(false, |any, item| any | within(item, path)),
            Cell::Map(cells) => omit_named(cells, path),
            _ => false,
        }
    }
    let mut any = false;
    cells.retain_mut(|(name, cell)| {
        let place = name.as_name().map(Location::column);
        let Some(rest) = path.strip_prefix(place.as_slice()) else { return true };
        let is_omitted =
            *cell == Cell::Null && place.is_some() && !matches!(rest, [Location::Column(_), ..]);
        any |= is_omitted || within(cell, rest);
        !is_omitted
    });
    any
}

/// Changes the cells that a read has refused, and returns whether there were any.
/// `#[serde(default)]` applies only to absent fields, so a refused null is omitted.
fn adapt(read: Read, cells: &mut Vec<(Cell, Cell)>, last: &Attempt) -> bool {
    let Attempt { output: result, refusals } = last;
    if let (Err(error), Some(Refusal::Duplicate(field))) = (result, refusals.last()) {
        return superseded(read, cells, field, error).map(|at| cells.remove(at)).is_some();
    }
    if result.as_ref().is_err_and(|error| omit_named(cells, error.places())) {
        return true;
    } else if refusals.is_empty() {
        return false;
    }

    // A column that is in the result was refused by one variant of an enum, and taken by another.
    let taken = if let Ok(Cell::Map(taken)) = result { &taken[..] } else { &[] };
    let mut open = Vec::from_iter(0..cells.len());
    open.retain(|&at| taken.iter().all(|(name, _)| *name != cells[at].0));
    let mut reshape = |one: &Refusal| open.iter().any(|&at| one.reshape(&mut cells[at].1));
    if refusals.iter().any(&mut reshape) {
        return true;
    }

    let is_denied = |name| refusals.iter().any(|one| one.denies(name));
    let is_unknown =
        |&&at: &&usize| cells[at].1 == Cell::Null && cells[at].0.as_name().is_some_and(is_denied);
    if let Some(&at) = open.iter().rfind(is_unknown) {
        cells.remove(at);
        return true;
    }

    // The error does not tell which null was refused, so they are omitted until it disappears.
    let nulls = |refusals: &[Refusal]| refusals.iter().filter(|one| **one == Refusal::Null).count();
    open.retain(|&at| nulls(refusals) > 0 && cells[at].1 == Cell::Null);
    let mut rest = cells.clone();
    let refused = open.into_iter().rfind(|&at| {
        rest.remove(at);
        nulls(&read(&Cell::Map(rest.clone())).refusals) < nulls(refusals)
    });
    refused.map(|at| cells.remove(at)).is_some()
}

/// Returns the row as the type reads it best, and that read.
pub fn settle(read: Read, mut row: Cell) -> (Cell, Attempt) {
    let mut earlier = None;
    loop {
        let last = read(&row);
        if let (Ok(output), false) = (&last.output, last.refusals.is_empty()) {
            earlier = Some((row.clone(), output.clone()));
        }
        let Cell::Map(cells) = &mut row else { return (row, last) };
        if !adapt(read, cells, &last) {
            return match earlier.filter(|_| last.output.is_err()) {
                Some((row, output)) => (row, Attempt { output: Ok(output), ..last }),
                None => (row, last),
            };
        }
    }
}
