// SPDX-License-Identifier: Apache-2.0
//! Compares a row with what it reads back as. Both are serialized, so skipped fields do not count.

use std::cell::LazyCell;
use std::hash::{DefaultHasher, Hash, Hasher};

use crate::cell::Cell;
use crate::{Error, Result};

/// Ignores the order of items, which a column keeps, but a `HashSet` or a `HashMap` does not.
fn digest(cell: &Cell) -> u64 {
    fn hash(value: impl Hash) -> u64 {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        hasher.finish()
    }
    let content = match cell {
        Cell::List(items) => items.iter().map(digest).fold(0, u64::wrapping_add),
        Cell::Map(fields) => {
            fields.iter().map(|(a, b)| hash([a, b].map(digest))).fold(0, u64::wrapping_add)
        }
        Cell::Float(real) if !real.is_nan() => real.to_bits(),
        Cell::Int(number) => hash(number),
        Cell::Str(text) => hash(text),
        other => hash(format!("{other:?}")),
    };
    hash((std::mem::discriminant(cell), content))
}

fn count_nulls(cell: &Cell) -> usize {
    match cell {
        Cell::List(items) => items.iter().map(count_nulls).sum(),
        Cell::Map(fields) => fields.iter().map(|field| count_nulls(&field.1)).sum(),
        other => usize::from(*other == Cell::Null),
    }
}

fn names(row: &Cell) -> impl Iterator<Item = &str> {
    let fields = if let Cell::Map(fields) = row { fields.as_slice() } else { &[] };
    fields.iter().filter_map(|field| field.0.as_name())
}

/// A row on its way into a table and out again.
pub struct RoundTrip<'a> {
    pub written: &'a Cell,
    pub stored: &'a Cell,
    pub read: &'a Cell,
    /// A plain map reads an entry for every column.
    pub is_map: bool,
}

impl RoundTrip<'_> {
    /// A column may convert a value to its type, as by rounding a float. The value that is read then
    /// has the same nulls, and `store_read` stores the same cell for it. A cell that the write did
    /// not name belongs to another program.
    pub fn check(
        &self,
        is_named: impl Fn(&str) -> bool,
        store_read: impl FnOnce() -> Result<Cell>,
    ) -> Result<()> {
        let again = LazyCell::new(store_read);
        let is_kept = |name: &&str| match (self.written.field(name), self.read.field(name)) {
            (Some(written), Some(read)) if digest(written) == digest(read) => true,
            (Some(written), Some(read)) => {
                let stored = |row: &Cell| row.field(name).map(digest);
                count_nulls(written) <= count_nulls(read)
                    && (*written == Cell::Null) == (*read == Cell::Null)
                    && again.as_ref().is_ok_and(|again| stored(again) == stored(self.stored))
            }
            (None, _) => {
                self.is_map
                    || !is_named(name) && self.stored.field(name).is_some_and(|c| *c != Cell::Null)
            }
            (_, None) => false,
        };
        match names(self.written).chain(names(self.read)).find(|name| !is_kept(name)) {
            Some(name) => Err(Error::mismatch(
                "it would read back as another value; change the field, or use a column of another \
                 type",
            )
            .in_column(name)),
            None => Ok(()),
        }
    }
}
