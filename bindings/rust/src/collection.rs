// SPDX-License-Identifier: Apache-2.0
//! Collections of registers, counters, sets and maps.

use std::{ffi::CString, ops::RangeBounds, ptr, time::SystemTime};

use crate::ffi::{bytes, c_string, hlc_time, list, slice, unless};
use crate::range::{ALL, Bounds, Scan, prefix_bounds};
use crate::transaction::{ENTRY_COUNTER, ENTRY_ELEMENT, ENTRY_NESTED, Source};
use crate::value::with_path;
use crate::{AsPath, Error, ErrorKind, NodeId, Path, Range, Result, Value, sys};
use crate::{ReadTransaction, WriteTransaction};

/// Which of several concurrent values a read returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i32)]
pub enum View {
    /// That of the last writer. This is the default.
    LastWriter = sys::MESHSYNC_VIEW_LWW,
    /// The same, for programs that examine all siblings.
    MultiValue = sys::MESHSYNC_VIEW_MV,
    /// The largest.
    Max = sys::MESHSYNC_VIEW_MAX,
    /// The smallest.
    Min = sys::MESHSYNC_VIEW_MIN,
}

/// The name and type of a collection.
#[derive(Clone, Copy, Debug)]
pub struct CollectionDefinition<'a> {
    name: &'a str,
    kind: sys::meshsync_collection_type,
    view: View,
}

impl<'a> CollectionDefinition<'a> {
    /// One value per key.
    pub const fn registers(name: &'a str) -> Self {
        Self { name, kind: sys::MESHSYNC_REGISTER, view: View::LastWriter }
    }

    /// One counter per key.
    pub const fn counters(name: &'a str) -> Self {
        Self { kind: sys::MESHSYNC_COUNTER, ..Self::registers(name) }
    }

    /// One add-wins set of byte strings per key.
    pub const fn sets(name: &'a str) -> Self {
        Self { kind: sys::MESHSYNC_SET, ..Self::registers(name) }
    }

    /// One map of nested fields per key.
    pub const fn maps(name: &'a str) -> Self {
        Self { kind: sys::MESHSYNC_MAP, ..Self::registers(name) }
    }

    /// Selects the view of new registers or maps. An existing collection keeps its view.
    pub const fn view(self, view: View) -> Self {
        Self { view, ..self }
    }
}

/// Identifies the siblings that a read saw.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Context(Vec<u8>);

/// The condition of a write, which is checked against this node's state. If it does not hold, the
/// write or the commit fails with [`ErrorKind::Conflict`].
#[derive(Clone, Copy, Debug)]
pub enum Condition<'a> {
    /// Always write, and supersede all siblings.
    Always,
    /// Write only if the path holds no data.
    Absent,
    /// Write only if the path still holds exactly these siblings (compare and swap).
    Unchanged(&'a Context),
    /// Always write, but supersede only these siblings.
    Superseding(&'a Context),
}

impl Condition<'_> {
    #[inline]
    pub(crate) fn raw(self) -> sys::meshsync_condition {
        let (kind, context): (_, &[u8]) = match self {
            Self::Always => (sys::MESHSYNC_IF_ANY, &[]),
            Self::Absent => (sys::MESHSYNC_IF_ABSENT, &[]),
            Self::Unchanged(seen) => (sys::MESHSYNC_IF_CONTEXT, &seen.0),
            Self::Superseding(seen) => (sys::MESHSYNC_WITH_CONTEXT, &seen.0),
        };
        sys::meshsync_condition { context: bytes(context), kind, reserved: 0 }
    }
}

/// One of the concurrent values at a path.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Sibling<T> {
    /// The value or row.
    pub value: T,
    /// The device that wrote it.
    pub device: NodeId,
    /// When it was written.
    pub time: SystemTime,
}

/// All values at a path.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Entry<T> {
    /// None for an absent path, and several for a conflict. The last writer comes last.
    pub siblings: Vec<Sibling<T>>,
    /// The context for a [`Condition`].
    pub context: Context,
}

/// A collection within a transaction of the type `T`. A write that does not suit the collection's
/// type fails with [`ErrorKind::Type`].
#[derive(Debug)]
pub struct Collection<'t, T = ReadTransaction> {
    pub(crate) transaction: &'t T,
    pub(crate) source: Source<'t>,
    pub(crate) name: CString,
}

impl ReadTransaction {
    pub(crate) fn existing(&self, name: &str) -> Result<Collection<'_>> {
        let (source, name) = (Source::Read(self), c_string(name)?);
        // A lookup would not tell a missing collection from a missing key.
        // SAFETY: the options have no pointers.
        unsafe { Scan::open(source, &name, Default::default()) }?;
        Ok(Collection { transaction: self, source, name })
    }

    /// Opens a collection, or fails with [`ErrorKind::NotFound`]. One of another type causes
    /// [`ErrorKind::Type`].
    pub fn open_collection(&self, definition: CollectionDefinition<'_>) -> Result<Collection<'_>> {
        let collection = self.existing(definition.name)?;
        match collection.kind()? {
            Some(kind) if kind != definition.kind => Err(Error::mismatch(format!(
                "collection {:?} holds {}, not {}; change its CollectionDefinition",
                definition.name,
                kind_name(kind),
                kind_name(definition.kind)
            ))),
            _ => Ok(collection),
        }
    }
}

fn kind_name(kind: sys::meshsync_collection_type) -> &'static str {
    match kind {
        sys::MESHSYNC_REGISTER => "registers",
        sys::MESHSYNC_COUNTER => "counters",
        sys::MESHSYNC_SET => "sets",
        sys::MESHSYNC_MAP => "maps",
        _ => "a type of a later release",
    }
}

impl Collection<'_> {
    /// An earlier version does not report its types, which may differ from the current ones. There,
    /// the first value or element shows the type, unless there is none.
    fn kind(&self) -> Result<Option<sys::meshsync_collection_type>> {
        let (snapshot, name) = (self.source.snapshot()?, self.name.as_ptr());
        // SAFETY: the snapshot is open.
        let info = unsafe { output!(meshsync_snapshot_collection(snapshot, name)) };
        if let Some(info) = unless(ErrorKind::Unsupported, info)? {
            return Ok(Some(info.type_));
        }
        let open = |path: Path| {
            with_path(path, |&below| {
                let options = sys::meshsync_scan_options { below, ..Default::default() };
                // SAFETY: the path outlives the call.
                unsafe { Scan::open(self.source, &self.name, options) }
            })
        };
        let keys = open(Path::default())?;
        while let Some(entry) = unless(ErrorKind::End, keys.step())? {
            let children = match entry.kind {
                // SAFETY: the key is copied before the next call.
                ENTRY_NESTED => open(unsafe { Path::decode(entry.key) }?)?,
                ENTRY_COUNTER => return Ok(Some(sys::MESHSYNC_COUNTER)),
                _ => return Ok(Some(sys::MESHSYNC_REGISTER)),
            };
            match unless(ErrorKind::End, children.step())?.map(|child| child.kind) {
                Some(ENTRY_ELEMENT) => return Ok(Some(sys::MESHSYNC_SET)),
                Some(_) => return Ok(Some(sys::MESHSYNC_MAP)),
                None => {}
            }
        }
        Ok(None)
    }
}

impl WriteTransaction {
    pub(crate) fn existing(&self, name: CString) -> Result<Collection<'_, Self>> {
        let source = Source::Write(self);
        // SAFETY: the options have no pointers.
        let probe = || unsafe { Scan::open(source, &name, Default::default()) };
        if self.has_read.get() && probe().is_err_and(|error| error.kind() == ErrorKind::NotFound) {
            let message = "it is newer than the transaction's first read; open it before reading";
            return Err(Error::new(ErrorKind::State, format!("{name:?}: {message}")));
        }
        Ok(Collection { transaction: self, source, name })
    }

    /// Opens a collection. A missing one is created at once, even if the transaction aborts.
    /// The first read fixes the state that a transaction sees, so open new collections before it.
    pub fn open_collection(
        &self,
        definition: CollectionDefinition<'_>,
    ) -> Result<Collection<'_, Self>> {
        let (space, name) = (self.space.as_raw(), c_string(definition.name)?);
        let (kind, view) = (definition.kind, definition.view as i32);
        // SAFETY: the name outlives the call.
        unsafe {
            call!(meshsync_collection_ensure(space, name.as_ptr(), kind, view, ptr::null(), 0))
        }?;
        self.existing(name)
    }
}

impl<'t, T> Collection<'t, T> {
    /// Returns whether the path exists. Its parts must be readable.
    #[inline]
    unsafe fn find(
        &self,
        snapshot: *mut sys::meshsync_snapshot,
        path: &sys::meshsync_path,
        entry: &mut sys::meshsync_entry,
    ) -> Result<bool> {
        let name = self.name.as_ptr();
        // SAFETY: the caller guarantees it.
        unsafe {
            // Formatting "not found" takes longer than a read, so only a repeat asks for a message.
            match sys::meshsync_get(snapshot, name, path, entry, ptr::null_mut()) {
                sys::MESHSYNC_OK => Ok(true),
                sys::MESHSYNC_E_NOT_FOUND => Ok(false),
                _ => call!(meshsync_get(snapshot, name, path, entry)).map(|()| true),
            }
        }
    }

    /// Reads a register, a counter or a map field.
    #[inline]
    pub fn get(&self, path: impl AsPath) -> Result<Option<Value<'t>>> {
        // SAFETY: the entry is converted before any other call.
        with_path(path, |path| unsafe {
            let mut entry = Default::default();
            if !self.find(self.source.snapshot()?, path, &mut entry)? {
                return Ok(None);
            }
            self.source.value(&entry).map(Some)
        })
    }

    /// Reads all concurrent values of a register or a map field.
    pub fn entry(&self, path: impl AsPath) -> Result<Entry<Value<'static>>> {
        // SAFETY: each result is copied before the next call.
        with_path(path, |path| unsafe {
            let (snapshot, mut entry) = (self.source.snapshot()?, Default::default());
            let found = self.find(snapshot, path, &mut entry);
            // The siblings need no merge function.
            let found = entry.value.reserved == sys::MESHSYNC_MERGE_MISSING || found?;
            if found && entry.kind != 0 {
                return Err(Error::mismatch(match entry.kind {
                    ENTRY_NESTED => "a map, set or row stored by column has no siblings as a whole",
                    _ => "a counter or a set element has no siblings; read it with get()",
                }));
            }
            let context = Context(slice(entry.context.data, entry.context.len).to_vec());
            let sibling = |index| {
                let one = output!(meshsync_sibling_at(snapshot, index))?;
                let value = Value::copy(&one.value)?;
                Ok(Sibling { value, device: NodeId(one.device), time: hlc_time(one.hlc) })
            };
            Ok(Entry { siblings: if found { list(sibling)? } else { Vec::new() }, context })
        })
    }

    /// Checks whether a set has an element.
    pub fn has_element(&self, key: impl AsRef<[u8]>, element: impl AsRef<[u8]>) -> Result<bool> {
        let (key, element) = (bytes(key.as_ref()), bytes(element.as_ref()));
        let (snapshot, name) = (self.source.snapshot()?, self.name.as_ptr());
        // SAFETY: the bytes outlive the call.
        let found = unsafe { call!(meshsync_set_contains(snapshot, name, key, element)) };
        Ok(unless(ErrorKind::NotFound, found)?.is_some())
    }

    /// Counts the keys, which reads all of them.
    pub fn len(&self) -> Result<u64> {
        let snapshot = self.source.snapshot()?;
        // SAFETY: the snapshot is open.
        unsafe { output!(meshsync_snapshot_count(snapshot, self.name.as_ptr())) }
    }

    /// Checks whether there are no keys.
    pub fn is_empty(&self) -> Result<bool> {
        Ok(self.iter().next().transpose()?.is_none())
    }

    fn scan(&self, below: Path, bounds: Bounds) -> Range<'_, (Vec<u8>, Value<'t>)> {
        let (source, depth) = (self.source, below.0.len() as u32);
        // SAFETY: the entry is converted before any other call.
        let step = move |scan: &Scan<'_>| unsafe {
            let entry = scan.step()?;
            let key = Path::decode_part(entry.key, depth)?;
            Ok((key.clone(), source.value(&entry).map(|value| (key, value))))
        };
        Range::new(source, &self.name, below, bounds, Box::new(step))
    }

    /// Iterates over all keys and their values.
    pub fn iter(&self) -> Range<'_, (Vec<u8>, Value<'t>)> {
        self.scan(Path::default(), ALL)
    }

    /// Iterates over a range of keys, such as `"a".."m"`.
    pub fn range<K: AsRef<[u8]>>(
        &self,
        keys: impl RangeBounds<K>,
    ) -> Range<'_, (Vec<u8>, Value<'t>)> {
        let bounds = [keys.start_bound(), keys.end_bound()];
        self.scan(Path::default(), bounds.map(|bound| bound.map(|key| key.as_ref().to_vec())))
    }

    /// Iterates over the keys that begin with a prefix.
    pub fn prefix(&self, prefix: impl AsRef<[u8]>) -> Range<'_, (Vec<u8>, Value<'t>)> {
        self.scan(Path::default(), prefix_bounds(prefix.as_ref()))
    }

    /// Iterates over the elements of a set, or the direct fields of a map.
    pub fn children(&self, path: impl AsPath) -> Range<'_, (Vec<u8>, Value<'t>)> {
        self.scan(Path::new(path), ALL)
    }
}

impl Collection<'_, WriteTransaction> {
    #[inline]
    fn target(&self) -> (*mut sys::meshsync_txn, *const std::ffi::c_char) {
        (self.transaction.raw, self.name.as_ptr())
    }

    /// Sets a register or a map field.
    pub fn insert<'v>(&mut self, path: impl AsPath, value: impl Into<Value<'v>>) -> Result<()> {
        self.insert_if(path, value, Condition::Always)
    }

    /// Sets a register or a map field under a condition.
    pub fn insert_if<'v>(
        &mut self,
        path: impl AsPath,
        value: impl Into<Value<'v>>,
        condition: Condition<'_>,
    ) -> Result<()> {
        let ((txn, name), value) = (self.target(), value.into());
        // SAFETY: the library copies the arguments.
        with_path(path, |path| unsafe {
            call!(meshsync_txn_put(txn, name, path, &value.raw(), &condition.raw()))
        })
    }

    /// Deletes a key or a map field, with all that lies below it.
    pub fn remove(&mut self, path: impl AsPath) -> Result<()> {
        self.remove_if(path, Condition::Always)
    }

    /// Deletes a key or a map field under a condition.
    pub fn remove_if(&mut self, path: impl AsPath, condition: Condition<'_>) -> Result<()> {
        let ((txn, name), condition) = (self.target(), condition.raw());
        // SAFETY: the library copies the arguments.
        with_path(path, |path| unsafe { call!(meshsync_txn_delete(txn, name, path, &condition)) })
    }

    /// Adds to a counter, which may be a map field.
    pub fn add(&mut self, path: impl AsPath, delta: i64) -> Result<()> {
        let (txn, name) = self.target();
        // SAFETY: the library copies the arguments.
        with_path(path, |path| unsafe { call!(meshsync_txn_add(txn, name, path, delta)) })
    }

    /// Creates an empty map or set.
    pub fn touch(&mut self, path: impl AsPath) -> Result<()> {
        let (txn, name) = self.target();
        // SAFETY: the library copies the arguments.
        with_path(path, |path| unsafe { call!(meshsync_txn_touch(txn, name, path)) })
    }

    /// Adds an element to a set.
    pub fn add_element(&mut self, key: impl AsRef<[u8]>, element: impl AsRef<[u8]>) -> Result<()> {
        let ((txn, name), key, element) = (self.target(), key.as_ref(), element.as_ref());
        // SAFETY: the library copies the arguments.
        unsafe { call!(meshsync_txn_set_add(txn, name, bytes(key), bytes(element))) }
    }

    /// Removes an element from a set. A concurrent addition wins.
    pub fn remove_element(
        &mut self,
        key: impl AsRef<[u8]>,
        element: impl AsRef<[u8]>,
    ) -> Result<()> {
        let ((txn, name), key, element) = (self.target(), key.as_ref(), element.as_ref());
        // SAFETY: the library copies the arguments.
        unsafe { call!(meshsync_txn_set_remove(txn, name, bytes(key), bytes(element))) }
    }
}
