// SPDX-License-Identifier: Apache-2.0
//! Checks the numbers that serde buffers for `flatten`, `tag` and `untagged`.
//!
//! Serde casts those to the type of their field without a call that `exact` could intercept. So the
//! result is serialized, and must have each such number that a cast could have changed. One that it
//! lacks is acceptable only if its field is an integer, or if the type ignores it: a read with a
//! marker in its place must give the same result.

use std::{cell::RefCell, collections::BTreeMap, fmt, mem::ManuallyDrop};

use serde::Serialize;
use serde::de::{self, Expected, IgnoredAny, Unexpected};

use crate::reshape::Refusal;
use crate::value::{from_msgpack, to_msgpack};
use crate::{Error, Result, padding};

pub const LOST: &str = "the number would be rounded or lost within a flattened struct or an enum; \
                        use a wider type that also serializes it";
const REPEATED: &str = "too many numbers repeat in fields that a flattened struct or an enum \
                        ignores or defaults; add those fields, or read it without flatten or tags";

/// Each probe reads the whole value again. Ignored numbers need one probe together, so only a value
/// that repeats many numbers in both ignored and used fields comes near this limit.
const PROBES_MAX: usize = 1024;

/// Equal numbers compare equal, whatever their types were.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Number {
    Whole(i128),
    Bits(u64),
}

impl From<f64> for Number {
    fn from(x: f64) -> Self {
        if x.fract() == 0.0 && x.abs() < i128::MAX as f64 {
            Self::Whole(x as i128)
        } else {
            Self::Bits(if x.is_nan() { f64::NAN } else { x }.to_bits())
        }
    }
}

impl Number {
    /// The results of a cast to `f32` and to `f64`.
    fn casts(self) -> [f64; 2] {
        match self {
            Self::Whole(n) => [(n as f32).into(), n as f64],
            Self::Bits(bits) => [(f64::from_bits(bits) as f32).into(), f64::from_bits(bits)],
        }
    }
}

/// Where a number goes.
#[derive(Clone, Copy, PartialEq)]
pub enum Route {
    /// To a field, with `exact`'s checks, or to a buffer from which no cast can change it.
    Checked,
    /// To a buffer, from which a cast may change it.
    Unchecked,
    Ignored,
}

/// What a read does with a number.
#[derive(Clone, Copy, Default)]
pub enum Action {
    #[default]
    Pass,
    /// Passes a value that only a buffer accepts.
    Mark,
    Replace(f64),
    Refuse,
}

/// The settings and findings of one read. Positions count the numbers in the order of the input.
#[derive(Default)]
struct Pass {
    count: usize,
    any_unchecked: bool,
    numbers: Option<Vec<(Number, Route)>>,
    /// The action applies to these positions, which are in order.
    chosen: Vec<usize>,
    action: Action,
    marker_refused: bool,
    refusals: Vec<Refusal>,
}

thread_local! {
    // A deserializer is a plain reference to a cell, which has no place for this state.
    // It is None between reads. Without a destructor, it stays usable in those of other locals.
    static PASS: ManuallyDrop<RefCell<Option<Pass>>> =
        const { ManuallyDrop::new(RefCell::new(None)) };
}

fn with_pass<T>(then: impl FnOnce(&mut Option<Pass>) -> T) -> T {
    PASS.with(|pass| then(&mut pass.borrow_mut()))
}

/// `exact` reports each number here before it passes it to a visitor.
pub fn report(number: Number, route: Route) -> Action {
    let decide = |pass: &mut Pass| {
        let position = pass.count;
        pass.count += 1;
        pass.any_unchecked |= route == Route::Unchecked;
        if let Some(numbers) = &mut pass.numbers {
            numbers.push((number, route));
        }
        pass.chosen.binary_search(&position).map_or(Action::Pass, |_| pass.action)
    };
    with_pass(|pass| pass.as_mut().map_or(Action::Pass, decide))
}

/// Notes that a field has refused a value. An untagged enum or a flattened `Option` discards the
/// error, and may then give a result that serializes in the same way.
pub fn report_mismatch(found: Unexpected<'_>, wanted: &dyn Expected) {
    let refusal = Refusal::of(found, wanted);
    with_pass(|pass| {
        if let Some(pass) = pass {
            pass.marker_refused |=
                matches!((pass.action, found), (Action::Mark, Unexpected::NewtypeStruct));
            pass.refusals.push(refusal);
        }
    });
}

/// Notes any other error of a field.
pub fn report_refusal(refusal: Refusal) {
    with_pass(|pass| pass.as_mut().map(|pass| pass.refusals.push(refusal)));
}

/// The error of another crate's deserializer, with calls of [`report_mismatch`].
#[derive(Debug)]
pub struct Watched<E>(pub E);

impl<E: fmt::Display> fmt::Display for Watched<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<E: de::Error> std::error::Error for Watched<E> {}

impl<E: de::Error> de::Error for Watched<E> {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self(E::custom(message))
    }

    fn missing_field(name: &'static str) -> Self {
        padding::report_missing(name);
        Self(E::custom(format_args!("missing field `{name}`; use an Option or #[serde(default)]")))
    }

    fn duplicate_field(name: &'static str) -> Self {
        padding::report_repeated(name);
        Self(E::duplicate_field(name))
    }

    fn invalid_type(found: Unexpected<'_>, wanted: &dyn Expected) -> Self {
        report_mismatch(found, wanted);
        Self(E::invalid_type(found, wanted))
    }
}

impl Pass {
    /// The user's `Deserialize` may start another read, or panic.
    fn run<T>(self, read: impl FnOnce() -> T) -> (T, Self) {
        struct Outer(Option<Pass>);
        impl Drop for Outer {
            fn drop(&mut self) {
                with_pass(|pass| *pass = self.0.take());
            }
        }
        let _outer = Outer(with_pass(|pass| pass.replace(self)));
        (read(), with_pass(Option::take).unwrap_or_default())
    }
}

fn numbers_of<T>(read: impl FnOnce() -> Result<T>) -> Result<Vec<(Number, Route)>> {
    let (result, pass) = Pass { numbers: Some(Vec::new()), ..Pass::default() }.run(read);
    result.map(|_| pass.numbers.unwrap_or_default())
}

#[derive(Default, PartialEq)]
struct Counts(BTreeMap<Number, usize>);

impl Counts {
    fn new(numbers: impl Iterator<Item = Number>) -> Self {
        let mut counts = Self::default();
        numbers.for_each(|number| *counts.0.entry(number).or_default() += 1);
        counts
    }

    fn of(&self, number: Number) -> usize {
        self.0.get(&number).copied().unwrap_or(0)
    }
}

/// The numbers and the size of a serialized result. Neither depends on the order of a `HashMap`.
fn summary(value: &impl Serialize) -> Result<(Counts, usize)> {
    let packed = to_msgpack(value)?;
    let numbers = numbers_of(|| from_msgpack::<IgnoredAny>(&packed))?;
    Ok((Counts::new(numbers.into_iter().map(|(number, _)| number)), packed.len()))
}

/// Returns the position of a number that the result does not keep.
fn find_lost<T: Serialize>(value: &T, read: &impl Fn() -> Result<T>) -> Result<Option<usize>> {
    let input = numbers_of(read)?;
    let output = summary(value)?;
    let routed = |route| (0..).zip(&input).filter(move |(_, one)| one.1 == route);
    let [checked, unchecked] = [Route::Checked, Route::Unchecked]
        .map(|route| Counts::new(routed(route).map(|(_, one)| one.0)));
    let given = |number| checked.of(number) + unchecked.of(number);
    let mut probes = 0..PROBES_MAX;
    // Returns whether an action leaves the result as it is, or None if it makes the read fail.
    let mut probe = |group: &[usize], action| {
        probes.next().ok_or_else(|| Error::mismatch(REPEATED))?;
        let (probe, pass) = Pass { chosen: group.to_vec(), action, ..Pass::default() }.run(read);
        let is_same = |probe| summary(&probe).is_ok_and(|probe| probe == output);
        Ok::<_, Error>(probe.ok().map(|probe| !pass.marker_refused && is_same(probe)))
    };
    let mut suspects = Vec::new();
    for (position, &(number, _)) in routed(Route::Unchecked) {
        if output.0.of(number) < given(number) {
            suspects.push(position);
            continue;
        }
        // A default value may equal the number, and so hide that the result has its cast instead.
        for cast in number.casts() {
            let gained = number != cast.into() && output.0.of(cast.into()) > given(cast.into());
            if gained && probe(&[position], Action::Replace(cast))? == Some(true) {
                return Ok(Some(position));
            }
        }
    }

    // Bisects the suspects to find those that the type uses. The result must have each of them.
    let (mut used, mut floats, mut groups) = (checked, BTreeMap::new(), vec![&suspects[..]]);
    while let Some(group) = groups.pop() {
        if group.is_empty() || probe(group, Action::Mark)? == Some(true) {
            continue;
        }
        if let [position] = *group {
            let number = input[position].0;
            *used.0.entry(number).or_default() += 1;
            // A field that refuses the number as a float is an integer, which serde never rounds.
            let as_float = Action::Replace(number.casts()[1]);
            if matches!(number, Number::Bits(_)) || probe(group, as_float)?.is_some() {
                floats.insert(number, position);
            }
            if used.of(number) > output.0.of(number) && floats.contains_key(&number) {
                return Ok(floats.remove(&number));
            }
        } else {
            let (first, second) = group.split_at(group.len() / 2);
            groups.extend([second, first]);
        }
    }
    Ok(None)
}

/// Runs a read, and repeats it only if serde has buffered a number that a cast could change.
pub fn verified<T: Serialize>(read: impl Fn() -> Result<T>) -> Result<T> {
    verified_with_refusals(read).0
}

/// Runs a read whose result is only examined, so its numbers need no check.
pub fn with_refusals<T>(read: impl Fn() -> Result<T>) -> (Result<T>, Vec<Refusal>) {
    let (result, pass) = Pass::default().run(&read);
    (result, pass.refusals)
}

pub fn verified_with_refusals<T: Serialize>(
    read: impl Fn() -> Result<T>,
) -> (Result<T>, Vec<Refusal>) {
    let (result, pass) = Pass::default().run(&read);
    let check = |value| if pass.any_unchecked { unless_lost(value, read) } else { Ok(value) };
    (result.and_then(check), pass.refusals)
}

fn unless_lost<T: Serialize>(value: T, read: impl Fn() -> Result<T>) -> Result<T> {
    let Some(position) = find_lost(&value, &read)? else { return Ok(value) };
    // A read that fails at the number gives an error with its column.
    let refusal = Pass { chosen: vec![position], action: Action::Refuse, ..Pass::default() };
    let located = refusal.run(&read).0.err().map(|error| error.into_mismatch(LOST));
    Err(located.unwrap_or_else(|| Error::mismatch(LOST)))
}
