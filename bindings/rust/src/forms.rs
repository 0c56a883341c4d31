// SPDX-License-Identifier: Apache-2.0
//! Finds the form in which a field wrote its cell.
//!
//! A column accepts several forms of a value, and returns one: 7 becomes 7.0, and a time gains a
//! `Z`. Serde does not tell which form a field parses, so a field that refuses the usual form is
//! offered the others. All forms of a cell have exactly the same value.

use serde::{Serialize, de::DeserializeOwned};

use crate::buffered::verified_with_refusals;
use crate::cell::{Cell, NANOS_PER_SECOND};
use crate::omitted::restoring;
use crate::reshape::{Attempt, Read, Refusal, attempt, settle};
use crate::{Error, Result};

/// The number of forms of a time, which has the most.
const FORMS_MAX: usize = 14;

fn with_fraction(clock: &str) -> String {
    format!("{clock}{}", if clock.contains('.') { "" } else { ".0" })
}

fn time_form(text: &str, form: usize) -> Option<String> {
    let (date, clock) = text.trim_end_matches('Z').split_once('T').unwrap_or((text, "00:00:00"));
    // jiff wants six digits in a negative year.
    let long = || date.strip_prefix('-').map_or(date.into(), |rest| format!("-{rest:0>12}"));
    let minutes = clock.strip_suffix(":00");
    Some(match form {
        0 => format!("{date}T{clock}"),
        1 => format!("{date} {}", with_fraction(clock)),
        2 => format!("{date} {} +00:00:00", with_fraction(clock)),
        3 => format!("{date} {clock}"),
        4 if clock == "00:00:00" => date.into(),
        5 => format!("{date}T{clock}Z"),
        6 => format!("{date}T{clock}+00:00"),
        7 => format!("{date} {clock}+00:00"),
        8 => format!("{date} {clock}Z"),
        9 => format!("{date} {}", minutes?),
        10 => format!("{date}T{}", minutes?),
        11 => format!("{date}T{}Z", minutes?),
        12 => format!("{}T{clock}", long()),
        13 => format!("{}T{clock}Z", long()),
        _ => return None,
    })
}

fn whole(number: i128) -> Option<Cell> {
    (i64::MIN.into()..=u64::MAX.into()).contains(&number).then_some(Cell::Int(number))
}

fn other_form(cell: &Cell, form: usize) -> Option<Cell> {
    Some(match (cell, form) {
        (Cell::List(items), _) if items.iter().any(|item| other_form(item, form).is_some()) => {
            let each = |item| other_form(item, form).unwrap_or_else(|| item.clone());
            Cell::List(items.iter().map(each).collect())
        }
        (&Cell::Bool(truth), 0) => Cell::Int(truth.into()),
        (&Cell::Float(real), 0) if real.fract() == 0.0 => whole(real as i128)?,
        (Cell::Bytes(data), 0) => Cell::Str(std::str::from_utf8(data).ok()?.into()),
        (Cell::Bytes(data), 1) => Cell::List(data.iter().map(|&n| Cell::Int(n.into())).collect()),
        (Cell::Decimal(text), 0..=2) => {
            let short = if text.contains('.') { text.trim_end_matches('0') } else { text };
            let short = short.trim_end_matches('.');
            match form {
                0 => whole(short.parse().ok()?)?,
                1 => Cell::Float(short.parse().ok().filter(|x: &f64| x.to_string() == short)?),
                _ => Cell::Str(short.into()),
            }
        }
        // A local time takes only the forms without an offset.
        (Cell::Clock(text), 1 | 3 | 4 | 9 | 10 | 12) if text.contains('T') => {
            Cell::Str(time_form(text, form)?)
        }
        (Cell::Clock(text), 0) => Cell::Str(with_fraction(text)),
        (Cell::Clock(text), 1) => Cell::Str(text.strip_suffix(":00")?.into()),
        (Cell::Temporal { text, is_time: true, .. }, _) => Cell::Str(time_form(text, form)?),
        (&Cell::Temporal { nanos, .. }, 0) => {
            let (sign, size) = (if nanos < 0 { "-" } else { "" }, nanos.abs());
            Cell::Str(format!("{sign}{}.{:09}", size / NANOS_PER_SECOND, size % NANOS_PER_SECOND))
        }
        (Cell::Temporal { nanos, .. }, 1) => {
            let parts = [nanos.div_euclid(NANOS_PER_SECOND), nanos.rem_euclid(NANOS_PER_SECOND)];
            Cell::List(parts.map(Cell::Int).into())
        }
        _ => return None,
    })
}

fn has_local_time(cell: &Cell) -> bool {
    match cell {
        Cell::Clock(text) => text.contains('T'),
        Cell::List(items) => items.iter().any(has_local_time),
        Cell::Map(entries) => entries.iter().any(|(k, v)| has_local_time(k) || has_local_time(v)),
        _ => false,
    }
}

fn digits(time: &str) -> String {
    time.replace(|c| !matches!(c, '1'..='9'), "")
}

fn truncation(column: Option<&str>) -> Error {
    let error =
        Error::mismatch("the type holds only part of the time; use one with a date and a time");
    column.into_iter().fold(error, Error::in_column)
}

/// Some parsers of dates or of times of day accept a whole time, and discard the other part.
fn is_truncated(stored: &Cell, read: &Cell) -> bool {
    match (stored, read) {
        (Cell::List(a), Cell::List(b)) => a.iter().zip(b).any(|(a, b)| is_truncated(a, b)),
        (Cell::Map(a), Cell::Map(b)) => a.iter().filter(|a| has_local_time(&a.0) || has_local_time(&a.1)).any(|a| {
            let is_same = |key: &Cell| *key == a.0 || matches!((&a.0, key), (Cell::Clock(a), Cell::Str(b)) if digits(a) == digits(b));
            match b.iter().find(|b| is_same(&b.0)) {
                Some(b) => is_truncated(&a.1, &b.1),
                None => b.iter().any(|b| is_truncated(&a.0, &b.0)),
            }
        }),
        (Cell::Temporal { text, is_time: true, .. } | Cell::Clock(text), Cell::Str(read)) => {
            let [all, kept] = [digits(text), digits(read)];
            kept.len() < all.len() && all.contains(&kept)
        }
        _ => false,
    }
}

/// The cells of a row, with their names, or those of a key.
fn parts(row: &Cell) -> Vec<(Option<&str>, &Cell)> {
    match row {
        Cell::Map(cells) => cells.iter().map(|(name, cell)| (name.as_name(), cell)).collect(),
        Cell::List(cells) => cells.iter().map(|cell| (None, cell)).collect(),
        cell => vec![(None, cell)],
    }
}

fn part<'a>(row: &'a Cell, name: Option<&str>, at: usize) -> Option<&'a Cell> {
    match name {
        Some(name) => row.field(name),
        None => parts(row).get(at).map(|part| part.1),
    }
}

fn replaced(row: &Cell, at: usize, cell: Cell) -> Cell {
    let mut row = row.clone();
    match &mut row {
        Cell::Map(cells) => cells[at].1 = cell,
        Cell::List(cells) => cells[at] = cell,
        only => *only = cell,
    }
    row
}

struct Search<'a> {
    stored: Vec<(Option<&'a str>, &'a Cell)>,
    read: Read,
}

impl Search<'_> {
    fn forms(&self, at: usize) -> impl Iterator<Item = Cell> {
        (0..FORMS_MAX).filter_map(move |form| other_form(self.stored[at].1, form))
    }

    fn output<'o>(&self, attempt: &'o Attempt, at: usize) -> Option<&'o Cell> {
        part(attempt.output.as_ref().ok()?, self.stored[at].0, at)
    }

    fn blamed(&self, attempt: &Attempt) -> Option<usize> {
        let error = attempt.output.as_ref().err()?;
        self.stored.iter().position(|(name, _)| name.is_some_and(|name| error.is_in_column(name)))
    }

    /// Returns how far a read got, and the cells that may have stopped it. The error of a buffered
    /// field has no column, and may even be discarded. But the read has reached a cell if it also
    /// refuses a map in its place.
    fn progress(&self, row: &Cell, attempt: &Attempt) -> ((bool, usize, usize), Vec<usize>) {
        let maps = |of: &Attempt| of.refusals.iter().filter(|one| **one == Refusal::Map).count();
        let (taken, mut open): (Vec<_>, Vec<_>) =
            (0..self.stored.len()).partition(|&at| self.output(attempt, at).is_some());
        // An empty map would start a search for the fields of a SystemTime.
        let probe = Cell::Map(vec![(Cell::Str(String::new()), Cell::Bool(false))]);
        open.retain(|&at| {
            self.forms(at).next().is_some()
                && maps(&settle(self.read, replaced(row, at, probe.clone())).1) > maps(attempt)
        });
        ((attempt.output.is_ok(), taken.len(), open.len()), open)
    }

    /// Changes the form of one more cell, such that the read gets further.
    fn step(&self, row: &Cell, last: &Attempt, done: &[usize]) -> Option<(usize, Cell, Attempt)> {
        let blamed = self.blamed(last);
        let (before, suspects) = match blamed {
            Some(at) => (Default::default(), vec![at]),
            None if last.output.is_ok() && last.refusals.is_empty() => return None,
            None => self.progress(row, last),
        };
        for at in suspects.into_iter().rev().filter(|at| !done.contains(at)) {
            for row in self.forms(at).map(|form| replaced(row, at, form)) {
                let next = settle(self.read, row.clone()).1;
                let is_better = match blamed {
                    Some(_) => self.blamed(&next) != blamed,
                    None => self.progress(&row, &next).0 > before,
                };
                if is_better {
                    return Some((at, row, next));
                }
            }
        }
        None
    }

    /// Returns the row in the forms that its fields accept, if those are not the stored ones.
    fn run(&self, row: &Cell, mut last: Attempt) -> Result<Option<Cell>> {
        let (mut best, mut done) = (None, Vec::new());
        while let Some((at, row, next)) = self.step(best.as_ref().unwrap_or(row), &last, &done) {
            (best, last) = (Some(row), next);
            done.push(at);
        }
        for at in done {
            let (name, stored) = self.stored[at];
            if self.output(&last, at).is_some_and(|read| is_truncated(stored, read)) {
                return Err(truncation(name));
            }
        }
        Ok(best)
    }
}

/// Returns a row or a key in the form that a type reads.
pub fn fit(read: Read, row: &Cell) -> Result<Cell> {
    let (settled, first) = settle(read, row.clone());
    let best = Search { stored: parts(row), read }.run(row, first)?;
    Ok(best.map_or(settled, |row| settle(read, row).0))
}

/// Converts a row or a key to the user's type.
pub fn convert<T: Serialize + DeserializeOwned>(row: &Cell) -> Result<T> {
    let read = |row: &Cell| restoring(row, || verified_with_refusals(|| T::deserialize(row)));
    let value = match read(row) {
        (Ok(value), refusals) if refusals.is_empty() => value,
        _ => read(&fit(attempt::<T>, row)?).0?,
    };
    // Unlike a time in UTC, a local time may be truncated in its usual form.
    if let Some(Ok(output)) = has_local_time(row).then(|| Cell::of(&value)) {
        for (at, (name, stored)) in parts(row).into_iter().enumerate() {
            if part(&output, name, at).is_some_and(|read| is_truncated(stored, read)) {
                return Err(truncation(name));
            }
        }
    }
    Ok(value)
}
