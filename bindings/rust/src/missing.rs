// SPDX-License-Identifier: Apache-2.0
//! A column has one missing value, but a field may be both skipped and null, as with
//! `double_option`. An insert refuses every such null, so the missing value stands for the skipped
//! state.

use std::mem::discriminant;

use serde::{Serialize, de::DeserializeOwned};

use crate::cell::Cell;
use crate::nulls::{ENTRY, Place};
use crate::padding::exempting;
use crate::skipped::{Outline, entries, field_types, null_fields, outline};
use crate::{Error, Result, forms};

/// Refuses a null in a flattened map, whatever its type.
pub fn check_entries(row: &impl Serialize, cells: &[(Cell, Cell)]) -> Result<()> {
    let nulls = cells.iter().filter(|cell| cell.1 == Cell::Null).flat_map(|cell| cell.0.as_name());
    let keys = std::cell::LazyCell::new(|| entries(row));
    let lost = nulls.into_iter().find(|name| keys.iter().any(|key| key == name));
    lost.map_or(Ok(()), |name| Err(Error::mismatch(format!("column {name:?}: {ENTRY}"))))
}

fn without(cells: &[(Cell, Cell)], is_chosen: impl Fn(&str) -> bool) -> Option<Cell> {
    let kept =
        cells.iter().filter(|one| one.1 != Cell::Null || !one.0.as_name().is_some_and(&is_chosen));
    Some(Vec::from_iter(kept.cloned())).filter(|kept| kept.len() < cells.len()).map(Cell::Map)
}

/// Reads a row again without some of its missing values.
fn reread<R: Serialize + DeserializeOwned>(
    cells: &[(Cell, Cell)],
    names: &[String],
) -> Option<(R, Cell)> {
    let rest = without(cells, |column| names.iter().any(|name| name == column))?;
    Some((exempting(names, || forms::convert(&rest)).ok()?, rest))
}

/// Finds a field that has read a missing value as null, and that is skipped if the value is absent.
fn find_skipped<R: Serialize + DeserializeOwned>(
    value: &R,
    cells: &[(Cell, Cell)],
) -> Option<(R, Cell)> {
    let nulls = null_fields(value);
    // One read settles the usual case, in which all are plain Options.
    if reread::<R>(cells, &nulls).is_some_and(|other| null_fields(&other.0) == nulls) {
        return None;
    }
    nulls.into_iter().find_map(|name| {
        let other = reread::<R>(cells, std::slice::from_ref(&name))?;
        let fields = field_types(&other.0);
        let is_skipped = fields.iter().all(|field| field.0 != name);
        // A flattened Option that needs the field would lose its other fields with it.
        let is_alone = fields.len() + 1 == field_types(value).len();
        (is_skipped && is_alone && discriminant(&other.0) == discriminant(value)).then_some(other)
    })
}

/// Returns a reading of the missing values that is closer to what was written.
fn correct<R: Serialize + DeserializeOwned>(
    value: &R,
    cells: &[(Cell, Cell)],
) -> Option<(R, Cell)> {
    // What an insert refuses was not written: Some(None), or a null in a flattened map.
    let refused = value.serialize(Place::Row).err().and_then(|error| {
        let rest = without(cells, |name| error.is_in_column(name))?;
        Some((forms::convert(&rest).ok()?, rest))
    });
    let outline = outline(value);
    if refused.is_some() || matches!(outline, Outline::Other) {
        return refused;
    }
    let keys = if matches!(outline, Outline::Flattened) { entries(value) } else { vec![] };
    reread(cells, &keys).or_else(|| find_skipped(value, cells))
}

pub fn convert<R: Serialize + DeserializeOwned>(mut row: Cell) -> Result<R> {
    let mut value = forms::convert(&row)?;
    loop {
        let Cell::Map(cells) = &row else { return Ok(value) };
        if cells.iter().all(|(_, cell)| *cell != Cell::Null) {
            return Ok(value);
        }
        match correct(&value, cells) {
            Some(better) => (value, row) = better,
            None => return Ok(value),
        }
    }
}
