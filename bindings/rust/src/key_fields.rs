// SPDX-License-Identifier: Apache-2.0
//! Fills the fields of a row that are named after key columns, which only the key stores.

use serde::de::{DeserializeOwned, Deserializer, Visitor};
use serde::{Serialize, forward_to_deserialize_any};

use crate::cell::Cell;
use crate::forms::fit;
use crate::padding::exempting;
use crate::reshape::{Read, attempt};
use crate::skipped::{Outline, outline};
use crate::{Error, Result, missing};

/// The name of a key that has no columns.
pub const UNTYPED: &str = "key";

/// Learns the fields of a plain struct.
struct Fields<'a>(&'a mut Option<&'static [&'static str]>);

impl<'de> Deserializer<'de> for Fields<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value> {
        Err(Error::mismatch(""))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: &'static [&'static str],
        to: V,
    ) -> Result<V::Value> {
        *self.0 = Some(fields);
        self.deserialize_any(to)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

fn push(row: &mut Cell, name: &str, cell: &Cell) {
    if let Cell::Map(cells) = row {
        cells.push((Cell::Str(name.into()), cell.clone()));
    }
}

/// Converts a row. `names` are the key's columns, and `key` decodes their cells.
pub fn convert_row<R: Serialize + DeserializeOwned>(
    mut row: Cell,
    names: &[String],
    key: impl Fn() -> Result<Vec<Cell>>,
) -> Result<R> {
    let mut fields = None;
    R::deserialize(Fields(&mut fields)).ok();
    if let Some(fields) = fields {
        for (at, name) in names.iter().enumerate() {
            if fields.contains(&name.as_str()) && row.field(name).is_none() {
                push(&mut row, name, key()?.get(at).unwrap_or(&Cell::Null));
            }
        }
        return missing::convert(row);
    }

    // Enums and structs that use flatten hide their fields, and a map must not receive the key.
    let result = exempting(names, || missing::convert::<R>(row.clone()));
    if result.as_ref().is_ok_and(|row| matches!(outline(row), Outline::Other)) {
        return result;
    }
    let is_filled =
        key().is_ok_and(|key| exempting(names, || fill(attempt::<R>, &mut row, names, &key)));
    if is_filled { missing::convert(row) } else { result }
}

/// Adds the key cells for which a type has fields, and returns whether there were any.
fn fill(read: Read, row: &mut Cell, names: &[String], key: &[Cell]) -> bool {
    let output = |row: &Cell| match read(row) {
        first if first.output.is_ok() && first.refusals.is_empty() => first.output,
        _ => read(&fit(read, row)?).output,
    };
    let mut open = Vec::from_iter(names.iter().zip(key));
    open.retain(|(name, _)| row.field(name).is_none());
    let with = |row: &Cell, cells: &[(&String, &Cell)]| {
        let mut row = row.clone();
        cells.iter().for_each(|(name, cell)| push(&mut row, name, cell));
        row
    };
    // Only a field needs its cell, has a default for it, or refuses to receive it twice.
    let full = with(row, &open);
    let mut wanted = Vec::new();
    if let Ok(all) = output(&full) {
        for (at, &(name, cell)) in open.iter().enumerate() {
            let has = |row: Cell| output(&row).ok().map(|row| row.field(name).is_some());
            let others = || with(row, &[&open[..at], &open[at + 1..]].concat());
            let is_field = match has(others()) {
                Some(false) => {
                    all.field(name).is_some() && has(with(&full, &[(name, cell)])) != Some(true)
                }
                _ => true,
            };
            wanted.extend(is_field.then_some((name, cell)));
        }
    } else {
        // The type denies unknown fields, or collects them in a map of another type.
        let is_wanted = |result: &Result<Cell>, name: &str| {
            result.as_ref().map_or_else(|e| e.is_in_column(name), |row| row.field(name).is_some())
        };
        loop {
            let result = output(&with(row, &wanted));
            let Some(at) = open.iter().position(|one| is_wanted(&result, one.0)) else { break };
            wanted.push(open.remove(at));
        }
    }
    *row = with(row, &wanted);
    !wanted.is_empty()
}
