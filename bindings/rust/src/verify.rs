// SPDX-License-Identifier: Apache-2.0
//! Compares a row with what it reads back as. Both are serialized, so skipped fields do not count.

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

pub fn compare(written: &Cell, read: &Cell) -> Result<()> {
    if digest(written) == digest(read) {
        return Ok(());
    }
    let error = Error::mismatch(
        "it would read back as another value; change the field, or use a column of another type",
    );
    let (Cell::Map(a), Cell::Map(b)) = (written, read) else { return Err(error) };
    let mut names = a.iter().chain(b).filter_map(|(name, _)| name.as_name());
    Err(match names.find(|name| written.field(name).map(digest) != read.field(name).map(digest)) {
        Some(name) => error.in_column(name),
        None => error,
    })
}
