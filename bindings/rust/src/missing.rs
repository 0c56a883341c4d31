// SPDX-License-Identifier: Apache-2.0
//! A column has one missing value, but a field may be both skipped and null, as with
//! `double_option`. Only a verified table refuses every such null, so only there does the missing
//! value stand for the skipped state.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::{Serialize, de::DeserializeOwned};

use crate::cell::Cell;
use crate::nulls::{ENTRY, Place};
use crate::padding::exempting;
use crate::skipped::{Outline, entries, field_types, null_fields, outline};
use crate::{Error, Result, forms};

/// What a table's definition tells about its missing values.
#[derive(Clone, Copy)]
pub struct Policy {
    pub is_verified: bool,
    pub has_columns: bool,
}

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
        is_skippable && null_fields(row).iter().any(|null| null == name)
    };
    nulls.find(is_lost).map_or(Ok(()), |name| {
        Err(Error::mismatch(format!(
            "column {name:?}: a null, such as Some(None), would read back as the skipped field; \
             skip the field, or nest it in a column of the type json"
        )))
    })
}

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
) -> Option<(String, (R, Cell))> {
    let nulls = null_fields(value);
    // One read settles the usual case, in which all are plain Options.
    if reread::<R>(cells, &nulls).is_some_and(|other| null_fields(&other.0) == nulls) {
        return None;
    }
    nulls.into_iter().find_map(|name| {
        let other = reread::<R>(cells, std::slice::from_ref(&name))?;
        let (id, fields) = (field_id(&other.0, &name), field_types(&other.0));
        let is_skipped = fields.iter().all(|field| field.0 != name);
        // A flattened Option that needs the field would lose its other fields with it.
        let is_alone = fields.len() + 1 == field_types(value).len();
        (is_skipped && is_alone && id == field_id(value, &name)).then(|| {
            skippable().insert(id);
            (name, other)
        })
    })
}

/// Returns a reading of the missing values that is closer to what was written.
fn correct<R: Serialize + DeserializeOwned>(
    value: &R,
    cells: &[(Cell, Cell)],
    policy: Policy,
) -> Result<Option<(R, Cell)>> {
    // What an insert refuses was not written: Some(None), or a null in a flattened map.
    let refused = value.serialize(Place::Row).err().and_then(|error| {
        let rest = without(cells, |name| error.is_in_column(name))?;
        Some((forms::convert(&rest).ok()?, rest))
    });
    let outline = outline(value);
    if refused.is_some() || matches!(outline, Outline::Other) {
        return Ok(refused);
    }
    let keys = if matches!(outline, Outline::Flattened) { entries(value) } else { vec![] };
    if let Some(exact) = reread(cells, &keys) {
        if policy.has_columns || policy.is_verified {
            return Ok(Some(exact));
        }
        return Err(Error::mismatch(
            "a flattened map would gain an entry for each missing value; call \
             TableDefinition::columns to read only the stored entries",
        ));
    }
    match find_skipped(value, cells) {
        Some((name, _)) if !policy.is_verified => Err(Error::mismatch(format!(
            "column {name:?}: the missing value may be a skipped field or a null, such as \
             Some(None); call TableDefinition::verified to read it as skipped and refuse nulls, or \
             nest the field in a column of the type json to keep both"
        ))),
        found => Ok(found.map(|found| found.1)),
    }
}

pub fn convert<R: Serialize + DeserializeOwned>(mut row: Cell, policy: Policy) -> Result<R> {
    let mut value = forms::convert(&row)?;
    loop {
        let Cell::Map(cells) = &row else { return Ok(value) };
        if cells.iter().all(|(_, cell)| *cell != Cell::Null) {
            return Ok(value);
        }
        match correct(&value, cells, policy)? {
            Some(better) => (value, row) = better,
            None => return Ok(value),
        }
    }
}
