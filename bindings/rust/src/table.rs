// SPDX-License-Identifier: Apache-2.0
//! Tables, whose keys and rows are serde types.

use std::ops::{Bound, RangeBounds};
use std::{borrow::Borrow, collections::HashMap, marker::PhantomData};

use serde::{Serialize, de::DeserializeOwned};

use crate::cell::{Arena, Cell, DURATION_KINDS, TIME_KINDS};
use crate::ffi::{bytes, c_string, slice, text_at, unless};
use crate::field_types::{has_offset, is_bare_variant, is_buffered, is_wide, needs_offset};
use crate::nulls::Place;
use crate::range::{ALL, Bounds, Scan, prefix_bounds};
use crate::skipped::{Outline, outline, unfit};
use crate::transaction::Source;
use crate::value::with_path;
use crate::{Collection, Condition, Entry, Error, ErrorKind, Path, Range, Result, Sibling, Value};
use crate::{
    ReadTransaction, Space, Version, WriteTransaction, decode, forms, key_fields, missing, sys,
    verify,
};

/// Pairs of a column's name and its type, such as `("embedding", "f4[384]")`.
type Columns<'a> = &'a [(&'a str, &'a str)];

#[derive(Clone, Copy, Debug)]
struct Schema<'a> {
    name: &'a str,
    key: Columns<'a>,
    columns: Columns<'a>,
    by_column: bool,
    widen: bool,
}

/// The name and columns of a table with keys of the type `K` and rows of the type `R`.
#[derive(Debug)]
pub struct TableDefinition<'a, K, R>(Schema<'a>, PhantomData<fn() -> (K, R)>);

impl<K, R> Clone for TableDefinition<'_, K, R> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<K, R> Copy for TableDefinition<'_, K, R> {}

impl<'a, K, R> TableDefinition<'a, K, R> {
    /// A table with the key and the columns that it already has.
    pub const fn new(name: &'a str) -> Self {
        Self(Schema { name, key: &[], columns: &[], by_column: false, widen: false }, PhantomData)
    }

    /// Declares a typed key. With several columns, `K` is a tuple, or a struct with the same fields
    /// in the same order. Other tables have text or bytes as keys, under the name `key`. A field of
    /// `R` with the name of a key column holds that part of the key.
    pub const fn key(self, key: Columns<'a>) -> Self {
        Self(Schema { key, ..self.0 }, PhantomData)
    }

    /// Declares the names and types of the columns that this program knows.
    pub const fn columns(self, columns: Columns<'a>) -> Self {
        Self(Schema { columns, ..self.0 }, PhantomData)
    }

    /// Lets a write transaction give existing columns the wider types that are declared, such as
    /// `f8` for `i8`. The change reads all rows, and fails if a value does not fit exactly.
    pub const fn widen(self) -> Self {
        Self(Schema { widen: true, ..self.0 }, PhantomData)
    }

    /// Selects the default: each insert reads its row back first.
    pub const fn verified(self) -> Self {
        self
    }

    /// Stores a new table by column in a space before version 4, whose rows do not merge by cell.
    pub const fn by_column(self) -> Self {
        Self(Schema { by_column: true, ..self.0 }, PhantomData)
    }
}

/// The part of a table that does not depend on its Rust types.
struct Handle {
    raw: *mut sys::meshsync_table,
    key: Vec<sys::meshsync_type>,
    /// The names of renamed and dropped columns that the definition does not declare.
    former: Vec<String>,
    key_names: Vec<String>,
    columns: HashMap<String, sys::meshsync_type>,
    /// Without declared columns, the library would clear those that the row's type lacks.
    insert_mode: sys::meshsync_row_mode,
    /// Without this, the node could close before the destructor runs.
    _space: Space,
}

impl Drop for Handle {
    fn drop(&mut self) {
        // SAFETY: nothing borrows from the handle.
        unsafe { sys::meshsync_table_close(self.raw) }
    }
}

fn c_name(arena: &mut Arena, name: &str) -> Result<*const std::ffi::c_char> {
    Ok(arena.keep(c_string(name)?.into_bytes_with_nul()).data.cast())
}

/// Copies a row that the library has just returned.
unsafe fn copy_row(row: &sys::meshsync_table_row) -> Result<Cell> {
    if row.is_row == 0 {
        return Err(Error::mismatch("it holds a plain value; read it with open_collection()"));
    }
    // SAFETY: the caller guarantees it.
    unsafe { decode::copy_named(slice(row.cells, row.cells_count)) }
}

/// Explains why a row does not read back, if serde's own message would name no remedy.
fn explain_wide(row: &impl Serialize, cells: &Cell) -> Option<Error> {
    let Cell::Map(cells) = cells else { return None };
    if !cells.iter().any(|cell| is_wide(&cell.1)) || !is_buffered(row) {
        return None;
    }
    let name = unfit(row, Place::Buffer).pop()?;
    Some(Error::mismatch(format!(
        "column {name:?}: serde cannot read an i128 or a u128 within flatten or an enum; serialize \
         it as text, or keep it in the outer struct"
    )))
}

fn join_key(mut parts: Vec<Cell>) -> Cell {
    if parts.len() == 1 { parts.remove(0) } else { Cell::List(parts) }
}

impl Handle {
    fn open(space: &Space, source: Source<'_>, schema: Schema<'_>) -> Result<Self> {
        let mut arena = Arena::default();
        let name = c_name(&mut arena, schema.name)?;
        let mut parse = |&(name, kind): &(&str, &str)| {
            let kind = c_string(kind)?;
            // SAFETY: the text outlives the call.
            let type_ = unsafe { output!(meshsync_type_parse(kind.as_ptr())) }?;
            Ok(sys::meshsync_column { name: c_name(&mut arena, name)?, type_ })
        };
        let key = schema.key.iter().map(&mut parse).collect::<Result<Vec<_>>>()?;
        let columns = schema.columns.iter().map(&mut parse).collect::<Result<Vec<_>>>()?;
        let writes = matches!(source, Source::Write(_));
        let options = sys::meshsync_table_options {
            columns: columns.as_ptr(),
            columns_count: columns.len(),
            key: key.as_ptr(),
            key_count: key.len(),
            create: (writes && !columns.is_empty()).into(),
            by_column: schema.by_column.into(),
            widen: (writes && schema.widen).into(),
            missing_ok: (!writes).into(),
            ..Default::default()
        };
        // SAFETY: the arena owns the names, and the info is copied before the next call.
        unsafe {
            let raw = handle!(meshsync_table_open(space.as_raw(), name, &options))?;
            let insert_mode = if columns.is_empty() {
                sys::MESHSYNC_ROW_UPDATE
            } else {
                sys::MESHSYNC_ROW_REPLACE
            };
            let mut table = Self {
                raw,
                insert_mode,
                key: vec![],
                former: vec![],
                key_names: vec![key_fields::UNTYPED.into()],
                columns: [].into(),
                _space: space.clone(),
            };
            let current = writes.then(|| space.begin_read()).transpose()?;
            let snapshot = current.as_ref().map_or(source, Source::Read).snapshot()?;
            let info = output!(meshsync_table_get_info(raw, snapshot))?;
            let key = if key.is_empty() { slice(info.key, info.key_count) } else { &key };
            table.key = key.iter().map(|column| column.type_).collect();
            if !key.is_empty() {
                table.key_names = key.iter().map(|column| text_at(column.name)).collect();
            }
            let columns = slice(info.columns, info.columns_count).iter().chain(&columns);
            table.columns = columns.map(|column| (text_at(column.name), column.type_)).collect();
            let names = slice(info.names, info.names_count).iter().map(|one| text_at(one.name));
            table.former = names.filter(|name| !table.columns.contains_key(name)).collect();
            Ok(table)
        }
    }

    fn has_columns(&self) -> bool {
        self.insert_mode == sys::MESHSYNC_ROW_REPLACE
    }

    fn pack_key(&self, key: Cell, is_prefix: bool) -> Result<Vec<u8>> {
        let count = self.key.len();
        let parts = match (count, key) {
            (0, Cell::Str(text)) => return Ok(text.into()),
            (0, key) => {
                let message = "the table has no typed key; use strings or bytes, or declare key()";
                return key.to_bytes().ok_or_else(|| Error::mismatch(message));
            }
            (2.., Cell::List(parts)) => parts,
            (_, Cell::Map(fields))
                if fields.iter().any(|(name, _)| self.key_index(name).is_some()) =>
            {
                if (0..).zip(&fields).any(|(at, (name, _))| self.key_index(name) != Some(at)) {
                    let names = &self.key_names;
                    return Err(Error::mismatch(format!(
                        "the key must have the fields {names:?}, in this order"
                    )));
                }
                fields.into_iter().map(|(_, cell)| cell).collect()
            }
            (_, key) => vec![key],
        };
        if parts.len() > count || parts.len() < count && !is_prefix {
            return Err(Error::mismatch(format!("the key must be a tuple of {count} values")));
        }
        let mut arena = Arena::default();
        let cells = parts.into_iter().zip(&self.key).map(|(part, kind)| arena.raw(part, *kind));
        let cells = cells.collect::<Result<Vec<_>>>()?;
        // SAFETY: the arena owns the cells' memory, and the key is copied at once.
        unsafe {
            let key = output!(meshsync_table_key_pack(self.raw, cells.as_ptr(), cells.len()))?;
            Ok(slice(key.data, key.len).to_vec())
        }
    }

    fn key_index(&self, name: &Cell) -> Option<usize> {
        self.key_names.iter().position(|column| name.as_name() == Some(column))
    }

    fn key_cells(&self, key: &[u8]) -> Result<Vec<Cell>> {
        if self.key.is_empty() {
            return Ok(vec![Cell::Bytes(key.to_vec())]);
        }
        let mut cells = [Default::default(); sys::MESHSYNC_KEY_COLUMNS_MAX];
        // SAFETY: the array has the required size, and the cells are copied at once.
        unsafe {
            let count = output!(meshsync_table_key_read(self.raw, bytes(key), cells.as_mut_ptr()))?;
            cells[..count].iter().map(|cell| decode::copy(cell)).collect()
        }
    }

    fn read_key(&self, key: &[u8]) -> Result<Cell> {
        self.key_cells(key).map(join_key)
    }

    /// Removes the fields that repeat the key. A read fills them from it, so they must agree.
    fn strip_key(&self, key: &[u8], cells: &mut Vec<(Cell, Cell)>) -> Result<()> {
        for (name, cell) in &*cells {
            let Some(at) = self.key_index(name) else { continue };
            let mut parts = self.key_cells(key)?;
            for part in &mut parts {
                if let Cell::Temporal { text, .. } | Cell::Decimal(text) | Cell::Clock(text) = part
                {
                    *part = Cell::Str(std::mem::take(text));
                }
            }
            parts[at] = cell.clone();
            if !self.pack_key(join_key(parts), false).is_ok_and(|packed| packed == key) {
                return Err(Error::mismatch(format!(
                    "column {:?}: the field differs from the key; give both the same value",
                    self.key_names[at]
                )));
            }
        }
        cells.retain(|(name, _)| self.key_index(name).is_none());
        Ok(())
    }

    fn name_key(&self, key: &[u8], error: Error) -> Error {
        let json = self.read_key(key).ok().and_then(|key| serde_json::to_string(&key).ok());
        let text = json.unwrap_or_else(|| format!("{:?}", String::from_utf8_lossy(key)));
        error.within(format_args!("key {text}"))
    }

    /// An optional field with a former name would always read as missing.
    fn check_former(&self, row: &impl Serialize) -> Result<()> {
        if self.former.is_empty() {
            return Ok(());
        }
        let cells = Cell::of(row).unwrap_or(Cell::Null);
        let skipped = if let Outline::Struct(names) = outline(row) { names } else { vec![] };
        let is_field =
            |name: &&String| cells.field(name).is_some() || skipped.contains(&name.as_str());
        let Some(name) = self.former.iter().find(is_field) else { return Ok(()) };
        Err(Error::mismatch(format!(
            "column {name:?} was renamed or dropped; update the field, or declare it in columns()"
        )))
    }

    fn convert<T: Serialize + DeserializeOwned>(
        &self,
        key: &[u8],
        cell: Result<Cell>,
    ) -> Result<T> {
        let key_cells = || self.key_cells(key);
        cell.and_then(|row| key_fields::convert_row(row, &self.key_names, key_cells))
            .and_then(|row| self.check_former(&row).map(|()| row))
            .map_err(|error| self.name_key(key, error))
    }

    fn convert_key<K: Serialize + DeserializeOwned>(&self, key: &[u8]) -> Result<K> {
        // The second form is that of a struct with one field.
        let convert = |cell| {
            forms::convert(&cell).or_else(|error| {
                let name = Cell::Str(self.key_names[0].clone());
                forms::convert(&Cell::Map(vec![(name, cell)]))
                    .ok()
                    .filter(|read| {
                        Cell::of(read)
                            .and_then(|read| self.pack_key(read, false))
                            .is_ok_and(|read| read == key)
                    })
                    .ok_or(error)
            })
        };
        self.read_key(key).and_then(convert).map_err(|error| self.name_key(key, error))
    }

    /// Returns the cells of an insert or an update.
    fn row(&self, key: &[u8], row: &impl Serialize, place: Place) -> Result<Cell> {
        let stored = Cell::to_store(row, place).and_then(|mut stored| {
            self.check_offsets(row, &stored)?;
            self.check_spans(row)?;
            crate::members::check(row, self.columns.iter())?;
            // A map would not read the key back, so the library refuses it as an unknown column.
            if let (Cell::Map(cells), outline @ (Outline::Struct(_) | Outline::Flattened)) =
                (&mut stored, outline(row))
            {
                if place == Place::Row
                    && self.has_columns()
                    && matches!(outline, Outline::Flattened)
                {
                    missing::check_entries(row, cells)?;
                }
                self.strip_key(key, cells)?;
                if let (Place::Row, Outline::Struct(mut names)) = (place, outline) {
                    names.retain(|name| self.columns.contains_key(*name));
                    cells
                        .extend(names.into_iter().map(|name| (Cell::Str(name.into()), Cell::Null)));
                }
            }
            Ok(stored)
        });
        stored.map_err(|error| self.name_key(key, error))
    }

    fn check_offsets(&self, row: &impl Serialize, stored: &Cell) -> Result<()> {
        let Cell::Map(cells) = stored else { return Ok(()) };
        for (name, _) in cells.iter().filter(|(_, cell)| has_offset(cell)) {
            let key = self.key_index(name).and_then(|at| self.key.get(at));
            let name = name.as_name().unwrap_or_default();
            let column = self.columns.get(name).or(key);
            if column.is_some_and(|of| TIME_KINDS.contains(&of.kind)) && needs_offset(row, name) {
                return Err(Error::mismatch(format!(
                    "column {name:?}: the time would lose its offset; convert it to UTC, or use a \
                     column of the type str"
                )));
            }
        }
        Ok(())
    }

    fn check_spans(&self, row: &impl Serialize) -> Result<()> {
        let is_duration = |column: &sys::meshsync_type| DURATION_KINDS.contains(&column.kind);
        if !self.columns.values().any(is_duration) {
            return Ok(());
        }
        let mut names = unfit(row, Place::Duration).into_iter();
        let Some(name) = names.find(|name| self.columns.get(name).is_some_and(is_duration)) else {
            return Ok(());
        };
        Err(Error::mismatch(format!(
            "column {name:?}: the Span would lose its units; use a SignedDuration, or a column of \
             the type str"
        )))
    }

    fn cells(&self, arena: &mut Arena, row: Cell) -> Result<Vec<sys::meshsync_cell>> {
        let not_a_row = || Error::mismatch("a row must be a struct, or a map with string keys");
        let Cell::Map(fields) = row else { return Err(not_a_row()) };
        let cells = fields.into_iter().map(|field| {
            let (Cell::Str(name), cell) = field else { return Err(not_a_row()) };
            let raw = (arena.raw(cell, self.columns.get(&name).copied().unwrap_or_default()))
                .map_err(|error| error.within(format_args!("column {name:?}")))?;
            Ok(sys::meshsync_cell { name: c_name(arena, &name)?, ..raw })
        });
        cells.collect()
    }
}

/// A table within a transaction of the type `T`. A value that does not fit its column or its field
/// causes [`ErrorKind::Type`], with a message that names the key and the column.
pub struct Table<'t, K, R, T = ReadTransaction> {
    values: Collection<'t, T>,
    handle: Handle,
    types: PhantomData<fn() -> (K, R)>,
}

impl Space {
    /// Deletes a table or a collection with all its rows, so that its name can have other columns.
    /// Earlier versions stay readable. A large table takes several commits; repeat a call that was
    /// interrupted. A delete guard causes [`ErrorKind::Refused`].
    pub fn drop_table(&self, name: &str) -> Result<Version> {
        self.drop_with(name, Default::default())
    }

    /// Like [`Space::drop_table`], but overrides the delete guard.
    pub fn drop_table_unguarded(&self, name: &str) -> Result<Version> {
        self.drop_with(name, sys::meshsync_drop_options { mass: 1, ..Default::default() })
    }

    /// Lets a column that an Arrow schema made required lack values, on every node. The same applies
    /// to its members and items.
    pub fn make_nullable(&self, table: &str, column: &str) -> Result<Version> {
        let (name, column) = (c_string(table)?, c_string(column)?);
        // SAFETY: the names outlive the calls, and nothing borrows from the handle.
        unsafe {
            let raw = handle!(meshsync_table_open(self.as_raw(), name.as_ptr(), std::ptr::null()))?;
            let token =
                output!(meshsync_table_make_nullable(raw, column.as_ptr(), std::ptr::null()));
            sys::meshsync_table_close(raw);
            token.map(Version)
        }
    }

    fn drop_with(&self, name: &str, options: sys::meshsync_drop_options) -> Result<Version> {
        let name = c_string(name)?;
        // SAFETY: the name outlives the call, and the options have no pointers.
        unsafe { output!(meshsync_table_drop(self.as_raw(), name.as_ptr(), &options)) }.map(Version)
    }
}

impl ReadTransaction {
    /// Opens a table, or fails with [`ErrorKind::NotFound`].
    pub fn open_table<K, R>(&self, table: TableDefinition<'_, K, R>) -> Result<Table<'_, K, R>> {
        let values = self.existing(table.0.name)?;
        let handle = Handle::open(&self.space, values.source, table.0)?;
        Ok(Table { values, handle, types: PhantomData })
    }
}

impl WriteTransaction {
    /// Opens a table. A missing table or column that the definition declares is created at once,
    /// even if the transaction aborts. Open new tables before the transaction's first read.
    pub fn open_table<K, R>(
        &self,
        table: TableDefinition<'_, K, R>,
    ) -> Result<Table<'_, K, R, Self>> {
        let (source, name) = (Source::Write(self), c_string(table.0.name)?);
        let handle = Handle::open(&self.space, source, table.0)?;
        let values = self.existing(name)?;
        Ok(Table { values, handle, types: PhantomData })
    }
}

impl<K, R, T> Table<'_, K, R, T> {
    fn key(&self, key: &(impl Serialize + ?Sized)) -> Result<Vec<u8>> {
        self.handle.pack_key(Cell::of(key)?, false)
    }

    /// Counts the rows, which reads all keys.
    pub fn len(&self) -> Result<u64> {
        self.values.len()
    }

    /// Checks whether there are no rows.
    pub fn is_empty(&self) -> Result<bool> {
        self.values.is_empty()
    }
}

impl<K: Serialize + DeserializeOwned, R: Serialize + DeserializeOwned, T> Table<'_, K, R, T> {
    /// Reads a row.
    pub fn get<Q: Serialize + ?Sized>(&self, key: &Q) -> Result<Option<R>>
    where
        K: Borrow<Q>,
    {
        let (key, snapshot) = (self.key(key)?, self.values.source.snapshot()?);
        // SAFETY: the row is copied before it is converted.
        let row = unsafe {
            output!(meshsync_table_get(self.handle.raw, snapshot, bytes(&key)))
                .map(|r| copy_row(&r))
        };
        unless(ErrorKind::NotFound, row)?.map(|row| self.handle.convert(&key, row)).transpose()
    }

    /// Reads all concurrent rows of a key. For a table stored by column, open it as a collection of
    /// maps, and read the entry of a cell.
    pub fn entry<Q: Serialize + ?Sized>(&self, key: &Q) -> Result<Entry<R>>
    where
        K: Borrow<Q>,
    {
        let path = Path(vec![self.key(key)?]);
        let Entry { siblings, context } = self.values.entry(&path)?;
        let rows = siblings.into_iter().map(|Sibling { value, device, time }| {
            Ok(Sibling { value: self.decode(&path, &value)?, device, time })
        });
        Ok(Entry { siblings: rows.collect::<Result<_>>()?, context })
    }

    /// Decodes the key of an event or a conflict.
    pub fn decode_key(&self, path: &Path) -> Result<K> {
        let key = path.0.first().ok_or_else(|| Error::mismatch("an empty path has no key"))?;
        self.handle.convert_key(key)
    }

    /// Decodes the row of an event. In a table stored by column, it has only one cell.
    pub fn decode(&self, path: &Path, value: &Value<'_>) -> Result<R> {
        let (table, snapshot) = (self.handle.raw, self.values.source.snapshot()?);
        let sibling = sys::meshsync_sibling { value: value.raw(), ..Default::default() };
        // SAFETY: the row is copied before it is converted.
        let row = with_path(path, |path| unsafe {
            output!(meshsync_table_decode(table, snapshot, path, &sibling)).map(|r| copy_row(&r))
        })?;
        self.handle.convert(path.0.first().map_or(&[], Vec::as_slice), row)
    }

    fn scan(&self, bounds: Bounds) -> Range<'_, (K, R)> {
        let table = &self.handle;
        let step = move |scan: &Scan<'_>| {
            scan.source.snapshot()?;
            let mut row = sys::meshsync_table_row::default();
            // SAFETY: the key is also set after a type error. Both are copied at once.
            let (key, cells) = unsafe {
                match call!(meshsync_table_next(table.raw, scan.raw, &mut row)) {
                    Err(error) if error.kind() != ErrorKind::Type || row.key.data.is_null() => {
                        return Err(error);
                    }
                    read => {
                        (slice(row.key.data, row.key.len).to_vec(), read.map(|()| copy_row(&row)))
                    }
                }
            };
            let item =
                cells.and_then(|cells| Ok((table.convert_key(&key)?, table.convert(&key, cells)?)));
            Ok((key, item))
        };
        Range::new(self.values.source, &self.values.name, Path::default(), bounds, Box::new(step))
    }

    /// Iterates over all keys and rows.
    pub fn iter(&self) -> Range<'_, (K, R)> {
        self.scan(ALL)
    }

    /// Iterates over a range of keys.
    pub fn range(&self, keys: impl RangeBounds<K>) -> Result<Range<'_, (K, R)>> {
        let pack = |bound| match bound {
            Bound::Included(key) => self.key(key).map(Bound::Included),
            Bound::Excluded(key) => self.key(key).map(Bound::Excluded),
            Bound::Unbounded => Ok(Bound::Unbounded),
        };
        Ok(self.scan([pack(keys.start_bound())?, pack(keys.end_bound())?]))
    }

    /// Iterates over the typed keys that begin with these columns, such as `&("berlin",)`, or over
    /// the untyped keys that begin with these bytes.
    pub fn prefix(&self, prefix: &(impl Serialize + ?Sized)) -> Result<Range<'_, (K, R)>> {
        Ok(self.scan(prefix_bounds(&self.handle.pack_key(Cell::of(prefix)?, true)?)))
    }
}

impl<K, R> Table<'_, K, R, WriteTransaction> {
    fn put(
        &self,
        txn: &WriteTransaction,
        key: &[u8],
        row: Cell,
        mode: i32,
        condition: Condition<'_>,
    ) -> Result<()> {
        let (table, mut arena) = (&self.handle, Arena::default());
        let cells = table.cells(&mut arena, row).map_err(|error| table.name_key(key, error))?;
        let write = sys::meshsync_table_write {
            key: bytes(key),
            cells: cells.as_ptr(),
            cells_count: cells.len(),
            condition: condition.raw(),
            mode,
            ..Default::default()
        };
        // SAFETY: the arena owns the cells' memory, which the library copies.
        unsafe { call!(meshsync_table_put(table.raw, txn.raw, &write)) }
    }

    /// Writes the columns that a struct or map names, and keeps all others.
    pub fn update<Q: Serialize + ?Sized>(&mut self, key: &Q, cells: &impl Serialize) -> Result<()>
    where
        K: Borrow<Q>,
    {
        let key = self.key(key)?;
        let cells = self.handle.row(&key, cells, Place::Patch)?;
        self.put(self.values.transaction, &key, cells, sys::MESHSYNC_ROW_UPDATE, Condition::Always)
    }

    /// Deletes a row.
    pub fn remove<Q: Serialize + ?Sized>(&mut self, key: &Q) -> Result<()>
    where
        K: Borrow<Q>,
    {
        self.values.remove(self.key(key)?)
    }
}

impl<K, R: Serialize + DeserializeOwned> Table<'_, K, R, WriteTransaction> {
    /// Without declared columns, a cell that the row omits may be outdated or another program's.
    fn check_omitted(&self, key: &[u8], row: &R, cells: &Cell) -> Result<()> {
        let table = &self.handle;
        if table.has_columns() {
            return Ok(());
        }
        let omits = || table.columns.keys().any(|name| cells.field(name).is_none());
        let doubt = if is_bare_variant(row) {
            "the cell may belong to the previous variant"
        } else if matches!(outline(row), Outline::Flattened) && omits() {
            "the row omits it, and flatten hides whether to clear it"
        } else {
            return Ok(());
        };
        let snapshot = self.values.source.snapshot()?;
        // SAFETY: the row is copied at once.
        let old = unsafe {
            output!(meshsync_table_get(table.raw, snapshot, bytes(key))).map(|r| copy_row(&r))
        };
        let Some(Ok(Cell::Map(old))) = unless(ErrorKind::NotFound, old)? else { return Ok(()) };
        let mut names =
            old.iter().filter(|old| old.1 != Cell::Null).filter_map(|old| old.0.as_name());
        let Some(name) = names.find(|name| cells.field(name).is_none()) else { return Ok(()) };
        let message = format!(
            "column {name:?}: {doubt}; declare the row's columns(), or keep it with update()"
        );
        Err(table.name_key(key, Error::mismatch(message)))
    }

    /// Tries a write in a transaction that is then discarded, and reads the row back.
    fn verify(&self, key: &[u8], row: &R, cells: &Cell) -> Result<()> {
        let (table, scratch) = (&self.handle, self.values.transaction.space.begin_write()?);
        let store = |cells: &Cell| {
            self.put(&scratch, key, cells.clone(), table.insert_mode, Condition::Always)?;
            let snapshot = Source::Write(&scratch).snapshot()?;
            // SAFETY: the row is copied at once.
            unsafe { copy_row(&output!(meshsync_table_get(table.raw, snapshot, bytes(key)))?) }
        };
        let stored = match store(cells) {
            // The real write reports this, unless it builds on a row of its own transaction.
            Err(error) if error.kind() == ErrorKind::Invalid => return Ok(()),
            stored => stored?,
        };
        let read: R = table.convert(key, Ok(stored.clone())).map_err(|error| {
            explain_wide(row, cells).map_or(error, |why| table.name_key(key, why))
        })?;
        let trip = verify::RoundTrip {
            written: &Cell::of(row)?,
            stored: &stored,
            read: &Cell::of(&read)?,
            is_map: matches!(outline(row), Outline::Other),
        };
        let is_named = |name: &str| cells.field(name).is_some();
        trip.check(is_named, || store(&table.row(key, &read, Place::Row)?))
            .map_err(|error| table.name_key(key, error))
    }

    /// Replaces the columns that the definition declares or the row names, and keeps all others.
    /// A field that `skip_serializing_if` omits becomes missing. In a struct that uses `flatten`,
    /// omitting a stored cell causes [`ErrorKind::Type`] unless the definition declares columns.
    /// So does a row that would not read back, except that a column may round a float.
    pub fn insert<Q: Serialize + ?Sized>(&mut self, key: &Q, row: &R) -> Result<()>
    where
        K: Borrow<Q>,
    {
        self.insert_if(key, row, Condition::Always)
    }

    /// Writes a row under a condition.
    pub fn insert_if<Q: Serialize + ?Sized>(
        &mut self,
        key: &Q,
        row: &R,
        condition: Condition<'_>,
    ) -> Result<()>
    where
        K: Borrow<Q>,
    {
        let key = self.key(key)?;
        let cells = self.handle.row(&key, row, Place::Row)?;
        self.check_omitted(&key, row, &cells)?;
        self.verify(&key, row, &cells)?;
        self.put(self.values.transaction, &key, cells, self.handle.insert_mode, condition)
    }
}
