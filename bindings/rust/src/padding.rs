// SPDX-License-Identifier: Apache-2.0
//! Follows a read through its maps, and appends the entries that `omitted` has chosen. The input
//! itself cannot be edited, because the result may borrow from it.

use std::collections::{BTreeMap, BTreeSet};
use std::{any::type_name, cell::RefCell, fmt::Display, mem::ManuallyDrop};

use serde::de::{DeserializeSeed, Error, IgnoredAny, IntoDeserializer, MapAccess, Visitor};

use crate::cell::Cell;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    Key(String),
    /// Counts from 1.
    Item(usize),
}

pub type Trail = Vec<Step>;
pub type Name = &'static str;
pub type Json = &'static str;

pub fn without_positions(trail: &[Step]) -> Trail {
    trail.iter().filter(|step| matches!(step, Step::Key(_))).cloned().collect()
}

/// Maps that lack the same fields: their type, their keys, and their place if serde buffers them.
pub type Class = (&'static str, Vec<String>, Trail);

/// What to append.
#[derive(Clone, Default)]
pub struct Plan {
    pub entries: BTreeMap<Class, Vec<(Name, Json)>>,
    /// The fields that get another value than those of their class, or none.
    pub exceptions: BTreeMap<Trail, Option<Json>>,
}

/// What a read has met. Without a plan, only the names are recorded.
#[derive(Default)]
pub struct Trace {
    plan: Option<Plan>,
    trail: Trail,
    scalar: String,
    exempt: Vec<String>,
    pub missing: BTreeSet<Name>,
    pub repeated: BTreeSet<Name>,
    /// Each class has its rank in the input.
    pub classes: BTreeMap<Class, usize>,
    pub stored: BTreeSet<Trail>,
    pub appended: BTreeMap<Trail, Json>,
}

thread_local! {
    // It is None between reads. Without a destructor, it stays usable in those of other locals.
    static TRACE: ManuallyDrop<RefCell<Option<Trace>>> =
        const { ManuallyDrop::new(RefCell::new(None)) };
}

/// The user's `Deserialize` may start another read, or panic.
pub fn traced<T>(plan: Option<Plan>, read: impl FnOnce() -> T) -> (T, Trace) {
    struct Outer(Option<Trace>);
    impl Drop for Outer {
        fn drop(&mut self) {
            TRACE.with(|trace| trace.replace(self.0.take()));
        }
    }
    let _outer = Outer(TRACE.with(|trace| trace.replace(Some(Trace { plan, ..Trace::default() }))));
    (read(), TRACE.with(|trace| trace.take()).unwrap_or_default())
}

/// Runs reads that restore none of these columns.
pub fn exempting<T>(columns: &[String], reads: impl FnOnce() -> T) -> T {
    let run = || {
        with_trace(|trace| trace.exempt = columns.to_vec());
        reads()
    };
    traced(None, run).0
}

pub fn is_exempt(error: &crate::Error) -> bool {
    with_trace(|trace| trace.exempt.iter().any(|name| error.is_in_column(name))) == Some(true)
}

pub fn exempts(column: &str) -> bool {
    with_trace(|trace| trace.exempt.iter().any(|name| name == column)) == Some(true)
}

fn with_trace<T>(then: impl FnOnce(&mut Trace) -> T) -> Option<T> {
    TRACE.with(|trace| trace.borrow_mut().as_mut().map(then))
}

fn if_planned<T>(then: impl FnOnce(&mut Trace) -> T) -> Option<T> {
    with_trace(|trace| trace.plan.is_some().then(|| then(trace))).flatten()
}

pub fn report_missing(name: Name) {
    with_trace(|trace| trace.missing.insert(name));
}

pub fn report_repeated(name: Name) {
    with_trace(|trace| trace.repeated.insert(name));
}

/// Notes a value that may turn out to be a key.
pub fn report_scalar(value: &dyn Display) {
    if_planned(|trace| trace.scalar = value.to_string());
}

/// Notes that the last scalar was a key or the name of a variant, and returns it.
pub fn report_key() -> Option<String> {
    if_planned(|trace| {
        trace.trail.pop();
        trace.trail.push(Step::Key(trace.scalar.clone()));
        trace.scalar.clone()
    })
}

pub fn report_item() {
    if_planned(|trace| {
        if let Some(Step::Item(count)) = trace.trail.last_mut() {
            *count += 1;
        }
    });
}

/// Lasts while a list, a map or a variant is read.
pub struct Level(bool);

impl Level {
    pub fn enter() -> Self {
        Self(if_planned(|trace| trace.trail.push(Step::Item(0))).is_some())
    }
}

impl Drop for Level {
    fn drop(&mut self) {
        if self.0 {
            with_trace(|trace| trace.trail.pop());
        }
    }
}

/// Records a map that has ended, and returns the entries to append.
fn end_map(target: &'static str, keys: Vec<String>) -> Vec<(Name, Json)> {
    let end = |trace: &mut Trace| {
        let (plan, (_, map)) = (trace.plan.as_ref()?, trace.trail.split_last()?);
        let field = |name: &str| [map, &[Step::Key(name.into())]].concat();
        trace.stored.extend(keys.iter().map(|key| field(key)));
        let place = if target.starts_with("serde") { without_positions(map) } else { vec![] };
        let (class, rank) = ((target, keys, place), trace.classes.len());
        let planned = plan.entries.get(&class);
        trace.classes.entry(class).or_insert(rank);
        Some(Vec::from_iter(planned?.iter().filter_map(|&(name, usual)| {
            let json = (*plan.exceptions.get(&field(name)).unwrap_or(&Some(usual)))?;
            trace.appended.insert(field(name), json);
            Some((name, json))
        })))
    };
    with_trace(end).flatten().unwrap_or_default()
}

struct Padded<A> {
    inner: A,
    /// The type that reads the map, if the read is followed.
    target: Option<&'static str>,
    keys: Vec<String>,
    /// It is set once the stored entries have ended.
    rest: Option<Vec<(Name, Json)>>,
}

pub fn visit_map<'de, V: Visitor<'de>, A: MapAccess<'de>>(
    to: V,
    inner: A,
) -> Result<V::Value, A::Error> {
    // The crate's own checks read results into these types.
    let own = [type_name::<Cell>(), type_name::<IgnoredAny>()];
    let level = Level::enter();
    let target = Some(type_name::<V::Value>()).filter(|name| level.0 && !own.contains(name));
    to.visit_map(Padded { inner, target, keys: vec![], rest: None })
}

/// Keeps a seed if the map has no more keys.
struct Borrowed<'a, S>(&'a mut Option<S>);

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Borrowed<'_, S> {
    type Value = Option<S::Value>;

    fn deserialize<D: serde::Deserializer<'de>>(self, from: D) -> Result<Self::Value, D::Error> {
        self.0.take().map(|seed| seed.deserialize(from)).transpose()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Padded<A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        let mut seed = Some(seed);
        if self.rest.is_none() {
            let key = self.inner.next_key_seed(Borrowed(&mut seed))?.flatten();
            let Some(target) = self.target else { return Ok(key) };
            if key.is_some() {
                self.keys.extend(report_key());
                return Ok(key);
            }
            self.rest = Some(end_map(target, std::mem::take(&mut self.keys)));
        }
        match (seed, self.rest.as_deref()) {
            (Some(seed), Some(&[.., (name, _)])) => {
                seed.deserialize(name.into_deserializer()).map(Some)
            }
            _ => Ok(None),
        }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        let Some((_, json)) = self.rest.as_mut().and_then(Vec::pop) else {
            return self.inner.next_value_seed(seed);
        };
        seed.deserialize(&mut serde_json::Deserializer::from_str(json)).map_err(Error::custom)
    }

    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}
