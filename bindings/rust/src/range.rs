// SPDX-License-Identifier: Apache-2.0
//! Ordered iteration.

use std::ffi::CStr;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::ops::RangeBounds;

use crate::ffi::{bytes, unless};
use crate::transaction::Source;
use crate::value::with_path;
use crate::{ErrorKind, Path, Result, sys};

pub(crate) struct Scan<'t> {
    pub source: Source<'t>,
    pub raw: *mut sys::meshsync_scan,
}

impl<'t> Scan<'t> {
    /// The pointers in the options must be valid during the call.
    pub unsafe fn open(
        source: Source<'t>,
        name: &CStr,
        options: sys::meshsync_scan_options,
    ) -> Result<Self> {
        let snapshot = source.snapshot()?;
        // SAFETY: the caller guarantees it.
        let raw = unsafe { handle!(meshsync_scan_open(snapshot, name.as_ptr(), &options)) }?;
        Ok(Self { source, raw })
    }

    pub fn step(&self) -> Result<sys::meshsync_entry> {
        self.source.snapshot()?;
        // SAFETY: the scan is open.
        unsafe { output!(meshsync_scan_next(self.raw)) }
    }

    /// Converts each entry. The iterator ends after a failed step.
    pub fn map<T>(
        self,
        convert: impl Fn(&sys::meshsync_entry) -> Result<T>,
    ) -> impl Iterator<Item = Result<T>> {
        let mut open = Some(self);
        std::iter::from_fn(move || {
            let scan = open.take()?;
            let entry = unless(ErrorKind::End, scan.step()).transpose()?;
            open = entry.is_ok().then_some(scan);
            Some(entry.and_then(|entry| convert(&entry)))
        })
    }
}

impl Drop for Scan<'_> {
    fn drop(&mut self) {
        // SAFETY: the transaction is still open.
        unsafe { sys::meshsync_scan_close(self.raw) }
    }
}

/// The lower and the upper bound.
pub(crate) type Bounds = [Bound<Vec<u8>>; 2];
pub(crate) const ALL: Bounds = [Unbounded, Unbounded];

pub(crate) fn prefix_bounds(prefix: &[u8]) -> Bounds {
    let last = prefix.iter().rposition(|byte| *byte != u8::MAX);
    let end = last.map_or(Unbounded, |at| Excluded([&prefix[..at], &[prefix[at] + 1]].concat()));
    [Included(prefix.to_vec()), end]
}

/// Reads the next key and its item. Only the outer error ends the scan.
type Step<'a, T> = Box<dyn Fn(&Scan<'_>) -> Result<(Vec<u8>, Result<T>)> + 'a>;

/// A double-ended iterator in key order. It continues after an item that cannot be converted, and
/// ends after any other error.
#[must_use = "iterators are lazy"]
pub struct Range<'a, T> {
    source: Source<'a>,
    name: &'a CStr,
    below: Path,
    /// The keys that are left. Each step narrows them, so that the two ends never cross.
    bounds: Bounds,
    scans: [Option<Scan<'a>>; 2],
    step: Step<'a, T>,
    ended: bool,
}

impl<'a, T> Range<'a, T> {
    pub(crate) fn new(
        source: Source<'a>,
        name: &'a CStr,
        below: Path,
        bounds: Bounds,
        step: Step<'a, T>,
    ) -> Self {
        Self { source, name, below, bounds, scans: [None, None], step, ended: false }
    }

    fn open(&self, end: usize) -> Result<Scan<'a>> {
        let from = bytes(match &self.bounds[end] {
            Included(key) | Excluded(key) => key,
            Unbounded => &[],
        });
        let direction = [sys::MESHSYNC_ASCENDING, sys::MESHSYNC_DESCENDING][end];
        with_path(&self.below, |&below| {
            let options =
                sys::meshsync_scan_options { below, from, direction, ..Default::default() };
            // SAFETY: the path and the bound outlive the call.
            unsafe { Scan::open(self.source, self.name, options) }
        })
    }

    fn advance(&mut self, end: usize) -> Result<Option<Result<T>>> {
        let scan = self.scans[end].take().map_or_else(|| self.open(end), Ok)?;
        while let Some((key, item)) = unless(ErrorKind::End, (self.step)(&scan))? {
            let [low, high] = self.bounds.each_ref().map(Bound::as_ref);
            let within = [(low, Unbounded), (Unbounded, high)]
                .map(|half| RangeBounds::<Vec<u8>>::contains(&half, &key));
            if !within[1 - end] {
                break;
            } else if within[end] {
                self.bounds[end] = Excluded(key);
                self.scans[end] = Some(scan);
                return Ok(Some(item));
            }
        }
        Ok(None)
    }

    fn take_from(&mut self, end: usize) -> Option<Result<T>> {
        let next = if self.ended { Ok(None) } else { self.advance(end) };
        self.ended = !matches!(next, Ok(Some(_)));
        next.unwrap_or_else(|error| Some(Err(error)))
    }
}

impl<T> Iterator for Range<'_, T> {
    type Item = Result<T>;
    fn next(&mut self) -> Option<Result<T>> {
        self.take_from(0)
    }
}

impl<T> DoubleEndedIterator for Range<'_, T> {
    fn next_back(&mut self) -> Option<Result<T>> {
        self.take_from(1)
    }
}

impl<T> std::iter::FusedIterator for Range<'_, T> {}
