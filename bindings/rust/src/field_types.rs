// SPDX-License-Identifier: Apache-2.0
//! Finds the losses that show in the types of a row's fields. An insert needs only `Serialize`, so
//! it cannot read its row back.

use std::any::type_name;
use std::mem::Discriminant;

use serde::Serialize;

use crate::cell::Cell;
use crate::skipped::{Outline, field_types, outline};

/// Returns whether the text of a time ends in an offset other than 0.
pub fn has_offset(cell: &Cell) -> bool {
    match cell {
        Cell::List(items) => items.iter().any(has_offset),
        Cell::Str(text) => (text.split_once(':'))
            .and_then(|(_, clock)| clock.split_once(['+', '-']))
            .is_some_and(|(_, offset)| offset.contains(|c| matches!(c, '1'..='9'))),
        _ => false,
    }
}

/// Text only denotes an instant, and `chrono::Local` derives its offset from that.
pub fn needs_offset(row: &impl Serialize, field: &str) -> bool {
    let is_exempt = |word| matches!(word, "str" | "String" | "serde_json" | "Local");
    field_types(row).iter().any(|(name, kind)| {
        name == field && !kind.split(|c: char| !c.is_alphanumeric() && c != '_').any(is_exempt)
    })
}

/// An untagged variant serializes as a struct does, but a struct's discriminant is a byte.
fn is_enum<R>() -> bool {
    size_of::<Discriminant<R>>() > 1
        && !["core::", "alloc::", "serde_json::"].iter().any(|of| type_name::<R>().starts_with(of))
}

/// Returns whether serde may read a row's fields from its buffer.
pub fn is_buffered<R: Serialize>(row: &R) -> bool {
    let is_adjacent =
        || field_types(row).first().is_some_and(|tag| tag.1.contains("AdjacentlyTagged"));
    match outline(row) {
        Outline::Flattened => true,
        Outline::Struct(_) => is_enum::<R>() && !is_adjacent(),
        Outline::Other => false,
    }
}

/// Returns whether a cell may hold a 128-bit integer.
pub fn is_wide(cell: &Cell) -> bool {
    match cell {
        Cell::List(items) => items.iter().any(is_wide),
        Cell::Bytes(data) => data.len() == size_of::<i128>(),
        _ => false,
    }
}

/// Returns whether a row is an enum without an internal tag, which other cells could mislead.
pub fn is_bare_variant<R: Serialize>(row: &R) -> bool {
    // No field can be a str, so that is the tag.
    let has_tag = || {
        matches!(outline(row), Outline::Struct(_))
            && field_types(row).first().is_some_and(|field| field.1 == type_name::<str>())
    };
    is_enum::<R>() && !has_tag()
}
