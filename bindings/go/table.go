// SPDX-License-Identifier: Apache-2.0

// Tables, whose keys and rows are the user's types.

package meshsync

import (
	"errors"
	"iter"
	"maps"
	"reflect"
	"slices"
	"time"
	"unsafe"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// table is the part of a Table that does not depend on its types. It does not change once open.
type table struct {
	handle   raw.Table
	keyNames []string
	keyTypes []raw.Type
	columns  map[string]raw.Type
	former   []string // The names of renamed and dropped columns.
}

func (tx *Tx) openTable(c *raw.Call, name string) *table {
	if t := tx.tables[name]; t != nil {
		return t
	}
	t, view := &table{columns: map[string]raw.Type{}}, txHandles{snapshot: tx.snapshot}
	if tx.txn != 0 { // The transaction's own snapshot would begin to expire.
		view.hold(c, func(out *raw.Snapshot) bool { return c.SnapshotOpen(tx.space.handle, out) })
		defer view.freeAll(c)
	}
	var info raw.TableInfo
	var probe raw.Scan
	c.ScanOpen(view.snapshot, c.CString(name), nil, &probe)
	c.ScanClose(probe)
	c.TableOpen(tx.space.handle, c.CString(name), &raw.TableOptions{MissingOk: 1}, &t.handle)
	if !c.TableGetInfo(t.handle, view.snapshot, &info) {
		c.TableClose(t.handle)
		return nil
	}
	for _, column := range unsafe.Slice(info.Key, info.KeyCount) {
		t.keyNames = append(t.keyNames, raw.GoString(column.Name))
		t.keyTypes = append(t.keyTypes, column.Type)
	}
	for _, column := range unsafe.Slice(info.Columns, info.ColumnsCount) {
		t.columns[raw.GoString(column.Name)] = column.Type
	}
	for _, name := range unsafe.Slice(info.Names, info.NamesCount) {
		t.former = append(t.former, raw.GoString(name.Name))
	}
	if tx.tables == nil {
		tx.tables = map[string]*table{}
	}
	tx.tables[name] = t
	return t
}

// A Table is a table within a transaction. R is a struct or a map, and so is K if the key has
// several columns. Fields match columns by name. A value that does not fit gives [ErrType].
type Table[K, R any] struct {
	*table
	values   *Collection
	repeated []field // The fields of R that hold parts of the key.
}

// OpenTable opens a table until the transaction ends, or returns [ErrNoCollection].
func OpenTable[K, R any](tx *Tx, name string) (*Table[K, R], error) {
	t := &Table[K, R]{values: tx.Collection(name)}
	err := tx.do(func(c *raw.Call) {
		t.table = tx.openTable(c, name)
		row := pointee(reflect.TypeFor[R]())
		if t.values.required(c); c.OK() && isRecord(row) {
			fields := fieldsOf(c, row)
			for _, f := range fields {
				if t.keyPart(f.name) >= 0 {
					t.repeated = append(t.repeated, f)
				} else if _, has := t.columns[f.name]; !has && slices.Contains(t.former, f.name) {
					c.Failf(raw.E_TYPE, "column %q was renamed or dropped; update %v", f.name, row)
				}
			}
			checkNames(c, fields, t.columns)
		}
	})
	if err != nil {
		return nil, err
	}
	return t, nil
}

// locked runs fn under the transaction's lock, as one step of a sequence of conversions.
func (t *Table[K, R]) locked(c *raw.Call, fn func(*Tx)) {
	if tx := t.values.tx; c.OK() && tx.do(func(*raw.Call) { fn(tx) }) != nil {
		c.Failf(int32(ErrClosed), "the node or the transaction is closed")
	}
}

func (t *Table[K, R]) packParts(c *raw.Call, parts []any) (key string) {
	if len(parts) == 0 || len(parts) > max(len(t.keyTypes), 1) {
		c.Failf(raw.E_TYPE, "%d values do not fit the key columns %q", len(parts), t.keyNames)
		return ""
	}
	if len(t.keyTypes) == 0 {
		switch part := simplify(c, parts[0]).(type) {
		case string:
			return part
		case []byte:
			return string(part)
		}
		c.Failf(raw.E_TYPE, "the table has no typed key; use a string or a []byte")
		return ""
	}
	cells := raw.Make[raw.Cell](c, len(parts))
	for i, part := range parts {
		if at, ok := part.(time.Time); ok && at.IsZero() && t.keyTypes[i].Kind == raw.KIND_TIME_NS {
			c.Failf(raw.E_TYPE, "the key has an unset time, but %s", timeRange)
		}
		if v := follow(c, part); t.exposes(c, i, v) {
			part = simplify(c, part) // Reads must still find the rows of release 0.4.
		}
		cells[i] = rawCell(c, part, t.keyTypes[i], 0)
	}
	t.locked(c, func(*Tx) {
		var packed raw.Bytes
		c.TableKeyPack(t.handle, &cells[0], len(cells), &packed)
		key = packed.String()
	})
	return key
}

func (t *Table[K, R]) packKey(c *raw.Call, key K) string {
	return t.packParts(c, t.splitKey(c, key))
}

func (t *Table[K, R]) splitKey(c *raw.Call, key K) []any {
	parts := []any{key}
	if named, ok := simplify(c, key).(map[string]any); ok && len(t.keyNames) > 0 {
		parts = nil
		for _, name := range t.keyNames {
			if part, ok := named[name]; ok && len(named) == len(t.keyNames) {
				parts = append(parts, part)
			}
		}
	}
	if len(parts) < len(t.keyNames) {
		c.Failf(raw.E_TYPE, "the key must be a struct with exactly the fields %q", t.keyNames)
	}
	return parts
}

// Key encodes the first columns of a key, or all of them, for a [Range] or a [Collection].
func (t *Table[K, R]) Key(columns ...any) (key string, err error) {
	err = unlocked(func(c *raw.Call) { key = t.packParts(c, columns) })
	return key, err
}

// DecodeKey decodes the first part of the path of an event or a conflict.
func (t *Table[K, R]) DecodeKey(encoded string) (key K, err error) {
	err = unlocked(func(c *raw.Call) { t.assignKey(c, reflect.ValueOf(&key).Elem(), encoded) })
	return key, err
}

// keyCells decodes a typed key.
func (t *Table[K, R]) keyCells(c *raw.Call, encoded string) (named map[string]any) {
	t.locked(c, func(*Tx) {
		cells, count := raw.Make[raw.Cell](c, raw.KEY_COLUMNS_MAX), 0
		if c.TableKeyRead(t.handle, raw.Copy(c, encoded), &cells[0], &count) {
			named = namedCells(c, cells[:count])
		}
	})
	return named
}

func untypedKey(encoded string, t reflect.Type) any {
	if t.Kind() != reflect.String && columnType(t, 0) == "bytes" {
		return []byte(encoded)
	}
	return encoded
}

func (t *Table[K, R]) assignKey(c *raw.Call, to reflect.Value, encoded string) {
	kind := pointee(to.Type())
	if len(t.keyNames) == 0 {
		assign(c, to, untypedKey(encoded, kind))
		return
	}
	cells := t.keyCells(c, encoded)
	if len(cells) != 1 || isRecord(kind) || kind.Kind() == reflect.Map {
		t.assignCells(c, to, cells)
		return
	}
	for name, value := range cells {
		assign(c, to, fromColumn(c, value, t.typeOf(name), kind))
	}
}

func namedCells(c *raw.Call, cells []raw.Cell) map[string]any {
	named := make(map[string]any, len(cells))
	for i := range cells {
		named[raw.GoString(cells[i].Name)] = copyCell(c, &cells[i])
	}
	return named
}

func copyRow(c *raw.Call, row *raw.TableRow) map[string]any {
	if row.IsRow == 0 {
		c.Failf(raw.E_TYPE, "the key %q holds a plain value; read it with Tx.Collection", row.Key)
	}
	if !c.OK() {
		return nil
	}
	return namedCells(c, unsafe.Slice(row.Cells, row.CellsCount))
}

func (t *Table[K, R]) convertRow(c *raw.Call, encoded string, cells map[string]any) (row R) {
	for _, f := range t.repeated {
		if cells[f.name] != nil { // A JSON object may have members that are not columns.
			continue
		} else if len(t.keyNames) == 0 {
			cells[f.name] = untypedKey(encoded, f.goType)
		} else {
			cells[f.name] = t.keyCells(c, encoded)[t.keyNames[t.keyPart(f.name)]]
		}
	}
	t.assignCells(c, reflect.ValueOf(&row).Elem(), cells)
	return row
}

// Get reads a row, or returns [ErrNotFound].
func (t *Table[K, R]) Get(key K) (row R, err error) {
	err = unlocked(func(c *raw.Call) {
		var cells map[string]any
		packed := t.packKey(c, key)
		t.locked(c, func(tx *Tx) {
			var found raw.TableRow
			if c.TableGet(t.handle, tx.reader(c), raw.Copy(c, packed), &found) {
				cells = copyRow(c, &found)
			} else if t.values.missing(c) {
				c.Failf(raw.E_NOT_FOUND, "no such row in %q", t.values.name)
			}
		})
		within(c, "key", key, func() { row = t.convertRow(c, packed, cells) })
	})
	return row, err
}

// Decode decodes the row of an event. In a table stored by column, the row has only one cell.
func (t *Table[K, R]) Decode(path []string, value any) (R, error) {
	var cells map[string]any
	err := t.values.tx.do(func(c *raw.Call) {
		var row raw.TableRow
		sibling := raw.Sibling{Value: *rawValue(c, value)}
		if c.TableDecode(t.handle, t.values.tx.reader(c), joinPath(c, path), &sibling, &row) {
			cells = copyRow(c, &row)
		}
	})
	var row R
	if err == nil {
		err = unlocked(func(c *raw.Call) { row = t.convertRow(c, path[0], cells) })
	}
	return row, err
}

// Entry reads all concurrent rows of a key. For a table stored by column, use [Collection.Entry]
// on one cell.
func (t *Table[K, R]) Entry(key K) (rows Entry[R], err error) {
	var packed string
	if err := unlocked(func(c *raw.Call) { packed = t.packKey(c, key) }); err != nil {
		return rows, err
	}
	entry, err := t.values.Entry(packed)
	for _, one := range entry.Siblings {
		row, err := t.Decode([]string{packed}, one.Value)
		if err != nil {
			return Entry[R]{}, err
		}
		rows.Siblings = append(rows.Siblings, Sibling[R]{row, one.Device, one.Time})
	}
	rows.context = entry.context
	return rows, err
}

// Count counts the rows, which reads all keys.
func (t *Table[K, R]) Count() (int, error) { return t.values.Count() }

// All iterates over all rows in key order.
func (t *Table[K, R]) All() iter.Seq2[Item[K, R], error] { return t.Scan(Range{}) }

// Scan iterates over a range, whose bounds come from [Table.Key]. It continues after a row that
// does not fit, and ends after other errors.
func (t *Table[K, R]) Scan(keys Range) iter.Seq2[Item[K, R], error] {
	type storedRow = Item[string, map[string]any]
	open := func(c *raw.Call, out *raw.Scan) { t.values.open(c, keys, out) }
	step := func(c *raw.Call, scan raw.Scan) (item storedRow, more bool) {
		var row raw.TableRow
		if c.TableNext(t.handle, scan, &row) {
			return storedRow{row.Key.String(), copyRow(c, &row)}, true
		}
		return item, c.Status == raw.E_TYPE && row.Key.Data != nil
	}
	return func(yield func(Item[K, R], error) bool) {
		for found, err := range iterate(t.values.tx, open, step) {
			var item Item[K, R]
			if err == nil {
				item.Key, err = t.DecodeKey(found.Key)
			}
			if err == nil {
				err = unlocked(func(c *raw.Call) {
					within(c, "key", item.Key, func() {
						item.Value = t.convertRow(c, found.Key, found.Value)
					})
				})
			}
			if !yield(item, err) {
				return
			}
		}
	}
}

// exposes reports whether a part of a key would be stored without the Value method that hides it.
func (t *table) exposes(c *raw.Call, at int, part reflect.Value) bool {
	return isConcealed(c, part) && (at >= len(t.keyTypes) || !usesValuer(part.Type(), t.keyTypes[at]))
}

// checkSecrets refuses to write a key that should be encrypted as plain text.
func (t *Table[K, R]) checkSecrets(c *raw.Call, key K, parts []any) {
	if given := follow(c, key); given.IsValid() && isRecord(given.Type()) {
		checkConcealedKey(c, given)
	}
	for at, part := range parts {
		if v := follow(c, part); t.exposes(c, at, v) {
			refuseConcealed(c, v, useHash)
		} else if !isNil(v) && (at >= len(t.keyTypes) || !usesValuer(v.Type(), t.keyTypes[at])) {
			noteSimplified(c, v, useHash)
		}
	}
}

// checkKey refuses a key that would read back as another, and so could overwrite that row.
func (t *Table[K, R]) checkKey(c *raw.Call, key K, packed string) {
	given := follow(c, key)
	if isRecord(given.Type()) && !needsMethods(given) {
		for i := range given.NumField() {
			if v := given.Field(i); !v.CanInterface() && !v.IsZero() {
				if f := given.Type().Field(i); !isStored(f) && f.Tag.Get("meshsync") != "-" {
					c.Failf(raw.E_TYPE, "the key's field %s would be lost; export it", f.Name)
				}
			}
		}
	}
	if !isPlain(given.Type()) {
		if t.packKey(c, key) != packed {
			c.Failf(raw.E_TYPE, "its encoding differs in each call, so no read would find the row; "+useHash)
		}
		verify(c, given, func(to reflect.Value) { t.assignKey(c, to, packed) })
	}
}

// withoutKey removes the values that repeat the key. Each must equal the key, or be zero.
func (t *Table[K, R]) withoutKey(c *raw.Call, key []any, row map[string]any) map[string]any {
	rest := row
	for name, value := range row {
		at := t.keyPart(name)
		if at < 0 {
			continue
		}
		own := slices.Clone(key)
		if own[at] = value; value != nil && !reflect.ValueOf(value).IsZero() {
			within(c, "field", name, func() {
				if t.packParts(c, own) != t.packParts(c, key) {
					c.Failf(raw.E_TYPE, "it differs from the key; make it equal or zero")
				}
			})
		}
		rest = maps.Clone(rest) // The map may be the caller's.
		delete(rest, name)
	}
	return rest
}

func (t *Table[K, R]) put(key K, row any, when Condition) error {
	return t.values.tx.space.node.encode(func(c *raw.Call) {
		named, ok := simplify(c, row).(map[string]any)
		if !ok {
			c.Failf(raw.E_TYPE,
				"a row must be a struct that exports its data, or a map with string keys")
		}
		var cells []raw.Cell
		split := t.splitKey(c, key)
		packed := t.packParts(c, split)
		t.checkSecrets(c, key, split) // Its message must not show the key.
		within(c, "key", key, func() {
			given := follow(c, row)
			t.checkKey(c, key, packed)
			cells = t.rowCells(c, given, t.withoutKey(c, split, named))
		})
		write := raw.TableWrite{Key: raw.Copy(c, packed), Condition: *when.raw(c),
			Cells: unsafe.SliceData(cells), CellsCount: len(cells), Mode: raw.ROW_UPDATE}
		t.locked(c, func(tx *Tx) { c.TablePut(t.handle, tx.writer(c), &write) })
	})
}

// Put writes the columns that the row names, and keeps all others. A nil field clears its column.
func (t *Table[K, R]) Put(key K, row R) error { return t.put(key, row, Condition{}) }

// PutIf writes a row under a condition.
func (t *Table[K, R]) PutIf(key K, row R, when Condition) error { return t.put(key, row, when) }

// Update writes some columns, and keeps all others.
func (t *Table[K, R]) Update(key K, cells map[string]any) error {
	return t.put(key, cells, Condition{})
}

// UpdateIf writes some columns under a condition. In a table stored by column, it takes one cell,
// to which the condition applies.
func (t *Table[K, R]) UpdateIf(key K, cells map[string]any, when Condition) error {
	return t.put(key, cells, when)
}

// Delete deletes a row.
func (t *Table[K, R]) Delete(key K) error {
	var packed string
	if err := unlocked(func(c *raw.Call) { packed = t.packKey(c, key) }); err != nil {
		return err
	}
	// A delete replicates its key, which must not expose a secret that no row has exposed.
	if err := unlocked(func(c *raw.Call) { t.checkSecrets(c, key, t.splitKey(c, key)) }); err != nil {
		if _, found := t.Get(key); errors.Is(found, ErrNotFound) {
			return err
		}
	}
	return t.values.Delete(packed)
}
