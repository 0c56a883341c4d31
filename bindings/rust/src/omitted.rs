// SPDX-License-Identifier: Apache-2.0
//! Restores the fields that `skip_serializing_if` has omitted, and that have no default.
//!
//! Such a field is offered the values that are commonly skipped. It keeps one only if the result
//! omits the field again, so the result is a value that serializes to what is stored.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::Result;
use crate::cell::Cell;
use crate::padding::{
    Class, Json, Name, Plan, Step, Trace, Trail, exempts, is_exempt, traced, without_positions,
};
use crate::skipped::{Outline, outline};

const EMPTY: [Json; 6] = ["null", "[]", "\"\"", "{}", "0", "false"];

/// Maps of one class share their reads, so only a large map of buffered structs comes near this.
const READS_MAX: usize = 4096;

/// Returns another value of the same type.
fn contrast(json: Json) -> Option<Json> {
    let pairs = [("\"\"", "\"x\""), ("0", "1"), ("1", "2"), ("false", "true"), ("true", "false")];
    pairs.iter().find(|pair| pair.0 == json).map(|pair| pair.1)
}

/// A result, serialized again.
struct Output {
    trails: BTreeSet<Trail>,
    outline: Outline,
}

fn collect(cell: &Cell, trail: Trail, all: &mut BTreeSet<Trail>) {
    let mut descend = |step, cell| collect(cell, [&trail[..], &[step]].concat(), all);
    match cell {
        Cell::List(items) => {
            for (at, item) in
                (1..).zip(items).filter(|one| matches!(one.1, Cell::List(_) | Cell::Map(_)))
            {
                descend(Step::Item(at), item);
            }
        }
        Cell::Map(fields) => {
            for (key, item) in fields {
                let other = || serde_json::to_string(key).unwrap_or_default();
                descend(Step::Key(key.as_name().map_or_else(other, String::from)), item);
            }
        }
        _ => {}
    }
    all.insert(trail);
}

impl Output {
    fn of(value: &impl Serialize) -> Self {
        let mut trails = BTreeSet::new();
        // Without trails, no appended field counts as omitted.
        if let Ok(cell) = Cell::of(value) {
            collect(&cell, vec![], &mut trails);
        }
        Self { trails, outline: outline(value) }
    }

    /// Counts how much more often each field occurs than in the input. A set may change its order.
    fn surplus(&self, trace: &Trace) -> BTreeMap<Trail, isize> {
        let mut counts = BTreeMap::new();
        for (trails, sign) in [(&self.trails, 1), (&trace.stored, -1)] {
            for trail in trails.iter().filter(|trail| matches!(trail[..], [.., Step::Key(_)])) {
                *counts.entry(without_positions(trail)).or_default() += sign;
            }
        }
        counts
    }

    fn lost(&self, trace: &Trace) -> isize {
        self.surplus(trace).values().map(|count| (-count).max(0)).sum()
    }

    /// Returns the appended fields that the result does not omit.
    fn shown(&self, trace: &Trace) -> Vec<Trail> {
        let surplus = self.surplus(trace);
        let is_shown = |trail: &&Trail| match (&trail[..], &self.outline) {
            ([Step::Key(name)], Outline::Struct(skipped)) => !skipped.contains(&name.as_str()),
            ([map @ .., _], _) if !self.trails.contains(map) => true,
            _ => self.trails.contains(*trail) && surplus.get(&without_positions(trail)) != Some(&0),
        };
        trace.appended.keys().filter(is_shown).cloned().collect()
    }
}

/// Each method returns `None` if the reads are used up.
struct Search<'a> {
    read: &'a dyn Fn() -> Result<Output>,
    row: &'a Cell,
    plan: Plan,
    reads: std::ops::Range<usize>,
}

impl Search<'_> {
    fn attempt(&mut self, plan: Plan) -> Option<(Result<Output>, Trace)> {
        self.reads.next()?;
        let (output, mut trace) = traced(Some(plan), self.read);
        let is_null = |name| self.row.field(name) == Some(&Cell::Null);
        trace.stored = (trace.stored.iter())
            .filter(|trail| !matches!(&trail[..], [Step::Key(name)] if is_null(name)))
            .cloned()
            .collect();
        Some((output, trace))
    }

    /// Plans a value for a field, if the class has it. Only then does serde refuse a second one.
    fn offer(&mut self, class: &Class, name: Name) -> Option<bool> {
        let is_planned =
            self.plan.entries.get(class).is_some_and(|all| all.iter().any(|one| one.0 == name));
        if is_planned || class.1.iter().any(|key| key == name) {
            return Some(false);
        }
        for json in EMPTY {
            let mut plan = self.plan.clone();
            plan.entries.entry(class.clone()).or_default().extend([(name, json); 2]);
            if self.attempt(plan)?.1.repeated.contains(name) {
                self.plan.entries.entry(class.clone()).or_default().push((name, json));
                return Some(true);
            }
        }
        Some(false)
    }

    /// Returns whether any missing field has got a value.
    fn extend(&mut self, trace: &Trace) -> Option<bool> {
        let (mut classes, mut any) = (Vec::from_iter(&trace.classes), false);
        classes.sort_by_key(|class| class.1);
        let mut names = trace.missing.clone();
        names.extend(self.plan.entries.values().flatten().map(|entry| entry.0));
        for (class, _) in classes {
            for name in &names {
                any |= self.offer(class, name)?;
            }
        }
        Some(any)
    }

    /// Returns whether any value was withdrawn, because its field is not omitted for that value.
    fn withdraw(&mut self, output: &Output, trace: &Trace) -> Option<bool> {
        let shown = output.shown(trace);
        for trail in &shown {
            let next = Some(trace.appended[trail]).filter(|json| matches!(*json, "0" | "false"));
            self.plan.exceptions.insert(trail.clone(), next.and_then(contrast));
        }
        let others = trace.appended.iter().map(|(trail, json)| (trail.clone(), contrast(json)));
        let mut others = Vec::from_iter(others.filter(|other| other.1.is_some()));
        if !shown.is_empty() || others.is_empty() {
            return Some(!shown.is_empty());
        }
        // If a field omits another value too, its absence does not tell which one it had.
        let mut plan = self.plan.clone();
        plan.exceptions.extend(others.clone());
        let Ok(output) = self.attempt(plan)?.0 else { return Some(false) };
        others.retain(|other| !output.trails.contains(&other.0));
        self.plan.exceptions.extend(others.iter().map(|other| (other.0.clone(), None)));
        Some(!others.is_empty())
    }

    fn run(mut self) -> Option<Plan> {
        let (mut output, mut trace) = self.attempt(Plan::default())?;
        // An untagged enum or a flattened Option discards the error, and with it stored fields.
        let first = output.as_ref().ok().map(|output| (output.lost(&trace), output.trails.clone()));
        let lost = first.as_ref().map_or(isize::MAX, |first| first.0);
        loop {
            let is_open =
                output.as_ref().map_or_else(|e| !is_exempt(e), |output| output.lost(&trace) > 0);
            if !(is_open && !trace.missing.is_empty() && self.extend(&trace)?) {
                // A read that fails later may only need another form of a cell.
                let Ok(output) = &output else { return first.is_none().then_some(self.plan) };
                let is_discarded =
                    |trail: &Trail| !output.trails.contains(&trail[..trail.len() - 1]);
                if first
                    .as_ref()
                    .is_some_and(|first| !first.1.is_empty() && first.1 == output.trails)
                    && trace.appended.keys().all(is_discarded)
                {
                    return (!trace.appended.is_empty()).then_some(self.plan);
                }
                if !self.withdraw(output, &trace)? {
                    return (output.lost(&trace) < lost).then_some(self.plan);
                }
            }
            (output, trace) = self.attempt(self.plan.clone())?;
        }
    }
}

/// Runs a read, and repeats it only if a field was missing. `row` is null for a document.
pub fn restoring<T: Serialize, Notes>(
    row: &Cell,
    read: impl Fn() -> (Result<T>, Notes),
) -> (Result<T>, Notes) {
    let (first, trace) = traced(None, &read);
    if trace.missing.is_empty() || first.0.as_ref().is_err_and(is_exempt) {
        return first;
    }
    // An untagged enum usually keeps every cell in a later variant.
    if let (Ok(value), Cell::Map(cells)) = (&first.0, row) {
        let kept = Cell::of(value).unwrap_or(Cell::Null);
        let is_kept = |(name, cell): &(Cell, Cell)| match cell {
            Cell::Null => true,
            Cell::Json(_) | Cell::List(_) => false,
            _ => name.as_name().is_some_and(|name| kept.field(name).is_some() || exempts(name)),
        };
        if cells.iter().all(is_kept) {
            return first;
        }
    }
    let output = || Ok(Output::of(&read().0?));
    let search = Search { read: &output, row, plan: Plan::default(), reads: 0..READS_MAX };
    search.run().map_or(first, |plan| traced(Some(plan), &read).0)
}
