// SPDX-License-Identifier: Apache-2.0
//! Reads a missing value as the value that its field stores in that way.

use serde::{Serialize, de::DeserializeOwned};

use crate::cell::Cell;
use crate::nulls::Place;
use crate::skipped::{Outline, outline};
use crate::{Error, Result, forms};

/// Returns the position of the missing value that has caused an error.
fn blamed(cells: &[(Cell, Cell)], error: &Error) -> Option<usize> {
    cells.iter().position(|(name, cell)| {
        *cell == Cell::Null && name.as_name().is_some_and(|name| error.is_in_column(name))
    })
}

/// Offers empty values to the fields without a default, and accepts those that they would skip.
fn with_skipped<R: Serialize + DeserializeOwned>(
    cells: &[(Cell, Cell)],
    error: &Error,
) -> Option<R> {
    use Cell::{Bool, Int, List, Map, Str};
    let at = blamed(cells, error)?;
    let name = cells[at].0.as_name()?;
    let mut cells = cells.to_vec();
    let result = [List(vec![]), Str(String::new()), Map(vec![]), Int(0), Bool(false)]
        .into_iter()
        .map(|empty| {
            cells[at].1 = empty;
            forms::convert::<R>(&Map(cells.clone()))
        })
        .find(|result| !result.as_ref().is_err_and(|error| error.is_in_column(name)))?;
    let row = result.map_or_else(|error| with_skipped(&cells, &error), Some)?;
    matches!(outline(&row), Outline::Struct(skipped) if skipped.contains(&name)).then_some(row)
}

pub fn convert<R: Serialize + DeserializeOwned>(mut row: Cell) -> Result<R> {
    let result = forms::convert::<R>(&row);
    let Cell::Map(cells) = &mut row else { return result };
    if cells.iter().all(|(_, cell)| *cell != Cell::Null) {
        return result;
    }
    let read = result.or_else(|error| with_skipped(cells, &error).ok_or(error))?;
    // An insert refuses Some(None), so a field that has read that was None.
    match read.serialize(Place::Row).err().and_then(|error| blamed(cells, &error)) {
        Some(at) => {
            cells.remove(at);
            Ok(convert(row).unwrap_or(read))
        }
        None => Ok(read),
    }
}
