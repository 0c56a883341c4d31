// SPDX-License-Identifier: Apache-2.0
//! Read and write transactions.

use std::{cell::Cell, ptr, time::Duration};

use crate::ffi::{c_string, millis, text_at};
use crate::range::Scan;
use crate::{Cursor, Digest, Error, ErrorKind, Path, Result, Space, Value, Version, sys};

/// A snapshot can expire between its opening and its hold, if `snapshot_ms_max` is tiny.
const HOLD_TRIES_MAX: u32 = 16;
/// `meshsync_entry.kind` of a counter, a set element, and a map or set.
pub(crate) const ENTRY_COUNTER: i32 = 1;
pub(crate) const ENTRY_ELEMENT: i32 = 2;
pub(crate) const ENTRY_NESTED: i32 = 3;

/// The transaction from which a collection or table reads.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Source<'t> {
    Read(&'t ReadTransaction),
    Write(&'t WriteTransaction),
}

impl<'t> Source<'t> {
    /// Call this before each read. It frees the decrypted pages, unless values borrow them.
    #[inline]
    pub fn snapshot(self) -> Result<*mut sys::meshsync_snapshot> {
        // SAFETY: the transaction is open, and nothing is released if it lends values.
        unsafe {
            let snapshot = match self {
                Self::Read(read) if read.lends => return Ok(read.raw),
                Self::Read(read) => read.raw,
                Self::Write(write) => {
                    write.has_read.set(true);
                    handle!(meshsync_txn_snapshot(write.raw))?
                }
            };
            sys::meshsync_snapshot_release(snapshot);
            Ok(snapshot)
        }
    }

    /// The entry must be the result of the last call on this source's snapshot.
    #[inline]
    pub unsafe fn value(self, entry: &sys::meshsync_entry) -> Result<Value<'t>> {
        if entry.kind == ENTRY_NESTED {
            return Ok(Value::Nested);
        }
        let conflict = entry.siblings_count > 1;
        // SAFETY: a held snapshot keeps stored values until it is closed. Merged ones are copied.
        unsafe {
            match self {
                Self::Read(read) if read.lends && !conflict => Value::borrow(&entry.value),
                _ => Value::copy(&entry.value),
            }
        }
    }
}

/// A snapshot of a space. It never expires, and the store grows while it is open, so drop it soon.
#[derive(Debug)]
pub struct ReadTransaction {
    pub(crate) space: Space,
    raw: *mut sys::meshsync_snapshot,
    /// False if lending would keep every decrypted page or rewound value in memory.
    lends: bool,
}

// SAFETY: a snapshot is not tied to a thread. Its collections and scans borrow it.
unsafe impl Send for ReadTransaction {}

impl Space {
    /// Opens a snapshot of the current state.
    pub fn begin_read(&self) -> Result<ReadTransaction> {
        // SAFETY: the node is open.
        let open = || unsafe { handle!(meshsync_snapshot_open(self.as_raw())) };
        ReadTransaction::hold(self, !self.node().is_encrypted(), open)
    }

    /// Opens a snapshot at a tag, at a time such as `2026-07-01T12:00Z`, or at a version's text.
    pub fn begin_read_at(&self, at: &str) -> Result<ReadTransaction> {
        let at = c_string(at)?;
        // SAFETY: the text outlives the call.
        let open = || unsafe { handle!(meshsync_snapshot_open_at(self.as_raw(), at.as_ptr())) };
        ReadTransaction::hold(self, false, open)
    }

    /// Begins a transaction. It takes no lock: its commit fails with [`ErrorKind::Conflict`] if
    /// a change from this node or a peer has touched what it read. [`Space::transact`] retries in
    /// that case.
    pub fn begin_write(&self) -> Result<WriteTransaction> {
        self.begin_attempt(0)
    }

    fn begin_attempt(&self, attempt: u64) -> Result<WriteTransaction> {
        // SAFETY: the node is open.
        let raw = unsafe { handle!(meshsync_txn_begin_checked(self.as_raw(), attempt)) }?;
        Ok(WriteTransaction { space: self.clone(), raw, has_read: false.into(), mass: false })
    }

    /// Calls `work` in a write transaction, commits, and returns its result. If a change has
    /// touched what it read, calls it again, so it should change nothing else. An error from
    /// `work` discards the writes. A failed [`crate::Condition`] is not retried.
    pub fn transact<T>(&self, work: impl FnMut(&mut WriteTransaction) -> Result<T>) -> Result<T> {
        self.try_transact(work)
    }

    /// Like [`Space::transact`], for a closure with the application's own error type.
    pub fn try_transact<T, E: From<Error>>(
        &self,
        mut work: impl FnMut(&mut WriteTransaction) -> Result<T, E>,
    ) -> Result<T, E> {
        let mut attempt = 1;
        loop {
            let mut txn = self.begin_attempt(attempt)?;
            let result = work(&mut txn)?;
            let Err(error) = txn.commit() else { return Ok(result) };
            if error.kind() != ErrorKind::Conflict {
                return Err(error.into());
            }
            // SAFETY: the arguments are plain numbers.
            attempt = unsafe { sys::meshsync_txn_retry_for(attempt, error.reason().into()) };
            if attempt == 0 {
                return Err(error.into());
            }
        }
    }
}

impl ReadTransaction {
    fn hold(
        space: &Space,
        lends: bool,
        open: impl Fn() -> Result<*mut sys::meshsync_snapshot>,
    ) -> Result<Self> {
        let mut tries = 1..HOLD_TRIES_MAX;
        loop {
            let read = Self { raw: open()?, space: space.clone(), lends };
            // SAFETY: the snapshot is open.
            match unsafe { call!(meshsync_snapshot_hold(read.raw)) } {
                Err(error) if error.kind() == ErrorKind::Expired && tries.next().is_some() => {}
                held => return held.map(|()| read),
            }
        }
    }

    /// The version that this snapshot shows. It must come from [`Space::begin_read`].
    pub fn version(&self) -> Result<Version> {
        // SAFETY: the snapshot is open.
        Ok(Version(unsafe { output!(meshsync_snapshot_get_info(self.raw)) }?.version))
    }

    /// The digest of this snapshot. It must come from [`Space::begin_read`].
    pub fn digest(&self) -> Result<Digest> {
        // SAFETY: the snapshot is open.
        Ok(Digest(unsafe { output!(meshsync_snapshot_get_info(self.raw)) }?.digest))
    }

    /// The position from which a watch delivers exactly the changes that this snapshot lacks.
    pub fn cursor(&self) -> Result<Cursor> {
        // SAFETY: the snapshot is open.
        unsafe { output!(meshsync_snapshot_cursor(self.raw)) }.map(Cursor)
    }

    /// Iterates over the collection and the path of each conflict.
    pub fn conflicts(&self) -> Result<impl Iterator<Item = Result<(String, Path)>>> {
        // SAFETY: the snapshot is open.
        let raw = unsafe { handle!(meshsync_conflicts_open(self.raw)) }?;
        // SAFETY: the name and the key are copied before the next step.
        Ok(Scan { source: Source::Read(self), raw }.map(move |entry| unsafe {
            Ok((text_at(sys::meshsync_scan_collection(raw)), Path::decode(entry.key)?))
        }))
    }
}

impl Drop for ReadTransaction {
    fn drop(&mut self) {
        // SAFETY: all borrows have ended.
        unsafe { sys::meshsync_snapshot_close(self.raw) }
    }
}

/// Writes that become visible atomically on every node. Dropping the transaction discards them.
#[derive(Debug)]
#[must_use = "a transaction writes nothing unless it is committed"]
pub struct WriteTransaction {
    pub(crate) space: Space,
    pub(crate) raw: *mut sys::meshsync_txn,
    pub(crate) has_read: Cell<bool>,
    mass: bool,
}

// SAFETY: a transaction is not tied to a thread. Its collections and scans borrow it.
unsafe impl Send for WriteTransaction {}

impl WriteTransaction {
    /// Sets the time to live of the values that are inserted from now on. With `None`, they never
    /// expire, whatever the collection's policy says.
    pub fn set_ttl(&self, ttl: Option<Duration>) -> Result<()> {
        let ttl_ms = ttl.map_or(u64::MAX, |ttl| millis(ttl).max(1));
        // SAFETY: the transaction is open.
        unsafe { call!(meshsync_txn_set_ttl(self.raw, ttl_ms)) }
    }

    /// Records a commit message in the history.
    pub fn explain(&self, why: &str) -> Result<()> {
        let why = c_string(why)?;
        let lineage = sys::meshsync_lineage { why: why.as_ptr(), ..Default::default() };
        // SAFETY: the library copies the text.
        unsafe { call!(meshsync_txn_explain(self.raw, &lineage)) }
    }

    /// Overrides the collections' delete guards.
    pub fn allow_mass_delete(&mut self) {
        self.mass = true;
    }

    /// Makes the writes durable on this node. To wait for peers, call [`Space::wait`].
    pub fn commit(mut self) -> Result<Version> {
        let raw = std::mem::replace(&mut self.raw, ptr::null_mut());
        let options = sys::meshsync_commit_options { mass: self.mass.into(), ..Default::default() };
        // SAFETY: this ends the transaction, whose handle is not used again.
        let token = unsafe { output!(meshsync_txn_commit(raw, &options)) }?;
        // An empty token would tell another node to wait for nothing.
        if token.len == 0 { self.space.version() } else { Ok(Version(token)) }
    }

    /// Discards the writes.
    pub fn abort(self) {}
}

impl Drop for WriteTransaction {
    fn drop(&mut self) {
        // SAFETY: all borrows have ended. The handle is null after a commit.
        unsafe { sys::meshsync_txn_abort(self.raw) }
    }
}
