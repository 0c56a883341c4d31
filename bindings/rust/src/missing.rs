// SPDX-License-Identifier: Apache-2.0
//! A column has one missing value, but a field may be both skipped and null, as with
//! `double_option`. The missing value then stands for the skipped state.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::{Serialize, de::DeserializeOwned};

use crate::cell::Cell;
use crate::nulls::Place;
use crate::padding::exempting;
use crate::skipped::{Outline, custom_nulls, field_types, outline};
use crate::{Error, Result, forms};

/// The fields that have been seen skipped. One value does not show that: `double_option` serializes
/// `Some(None)` with the same calls as any other `with` module serializes `None`.
fn skippable() -> MutexGuard<'static, BTreeSet<u64>> {
    static FIELDS: Mutex<BTreeSet<u64>> = Mutex::new(BTreeSet::new());
    FIELDS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn field_id<R>(row: &R, name: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    (std::any::type_name::<R>(), std::mem::discriminant(row), name).hash(&mut hasher);
    hasher.finish()
}

/// Refuses a null that is known to read back as the skipped state.
pub fn check<R: Serialize>(row: &R, outline: &Outline, cells: &[(Cell, Cell)]) -> Result<()> {
    if let Outline::Struct(skipped) = outline {
        for name in skipped {
            skippable().insert(field_id(row, name));
        }
    }
    let mut nulls =
        cells.iter().filter(|cell| cell.1 == Cell::Null).flat_map(|cell| cell.0.as_name());
    let is_lost = |name: &&str| {
        let is_skippable = skippable().contains(&field_id(row, name));
        is_skippable && custom_nulls(row).iter().any(|null| null == name)
    };
    nulls.find(is_lost).map_or(Ok(()), |name| {
        Err(Error::mismatch(format!(
            "column {name:?}: a null, such as Some(None), would read back as the skipped field; \
             write None, or nest the field in a column of the type json"
        )))
    })
}

fn without(cells: &[(Cell, Cell)], is_chosen: impl Fn(&str) -> bool) -> Option<Cell> {
    let kept =
        cells.iter().filter(|one| one.1 != Cell::Null || !one.0.as_name().is_some_and(&is_chosen));
    Some(Vec::from_iter(kept.cloned())).filter(|kept| kept.len() < cells.len()).map(Cell::Map)
}

pub fn convert<R: Serialize + DeserializeOwned>(mut row: Cell) -> Result<R> {
    let read = forms::convert::<R>;
    let mut value = read(&row)?;
    loop {
        let Cell::Map(cells) = &row else { return Ok(value) };
        if cells.iter().all(|(_, cell)| *cell != Cell::Null) {
            return Ok(value);
        }
        // What an insert refuses was not written: Some(None), or a null in a flattened map.
        let refused = value.serialize(Place::Row).err().and_then(|error| {
            let rest = without(cells, |name| error.is_in_column(name))?;
            Some((read(&rest).ok()?, rest))
        });
        let skipped = |name: String| {
            let rest = without(cells, |column| column == name)?;
            let other = exempting(std::slice::from_ref(&name), || read(&rest)).ok()?;
            let id = field_id(&other, &name);
            let is_skipped = field_types(&other).iter().all(|field| field.0 != name);
            (is_skipped && id == field_id(&value, &name)).then(|| {
                skippable().insert(id);
                (other, rest)
            })
        };
        let nulls = || match outline(&value) {
            Outline::Other => vec![],
            _ => custom_nulls(&value),
        };
        match refused.or_else(|| nulls().into_iter().find_map(skipped)) {
            Some(better) => (value, row) = better,
            None => return Ok(value),
        }
    }
}
