// SPDX-License-Identifier: Apache-2.0

// Creating, extending, widening and dropping tables.

package meshsync

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"unsafe"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// TableOptions are the settings of [EnsureTable].
type TableOptions struct {
	ByColumn bool // Before space version 4, only such a table merges rows by cell.
	// Widen lets fields give their columns wider types, such as int64, float64 or string for int32.
	// The call then reads all rows, and changes nothing unless every value fits exactly.
	Widen bool
}

// keepsColumn accepts the column that release 0.4 inferred for a struct such as sql.NullString,
// and the types that are never inferred.
func keepsColumn(t reflect.Type, column raw.Type) bool {
	if hasMembers(column.Kind) || isLocal(column.Kind) || column.Lists > raw.LISTS_MAX {
		return true
	}
	t = pointee(t)
	for lists := 0; lists < raw.LISTS_MAX && isList(reflect.Zero(t)); lists++ {
		t = pointee(t.Elem())
	}
	return t.Kind() == reflect.Struct && t != timeType &&
		(column.Kind == raw.KIND_JSON || column.Kind == raw.KIND_STR && isText(t))
}

func (t *table) declare(c *raw.Call, fields []field) (*raw.Column, int) {
	columns := raw.Make[raw.Column](c, len(fields))
	for i, f := range fields {
		within(c, "field", f.name, func() {
			columns[i] = raw.Column{Name: c.CString(f.name), Type: t.typeOf(f.name)}
			if f.column != "" || !keepsColumn(f.goType, columns[i].Type) {
				c.TypeParse(c.CString(cmp.Or(f.column, columnType(f.goType, 0))), &columns[i].Type)
			}
			if f.optional {
				f.set(c, reflect.New(f.goType).Elem(), nil)
			}
		})
	}
	return unsafe.SliceData(columns), len(columns)
}

// keyFields returns the key columns that a type declares.
func (t *table) keyFields(c *raw.Call, key reflect.Type) []field {
	switch kind := columnType(key, 0); {
	case isRecord(key):
		return fieldsOf(c, key)
	case kind == "str", kind == "bytes", isText(key) && key != timeType:
		return nil
	case len(t.keyNames) == 1:
		return []field{{name: t.keyNames[0], goType: key}}
	}
	return []field{{name: "id", goType: key}}
}

// EnsureTable creates a table with the fields of the struct R as columns, or adds those that it
// lacks. The tag `meshsync:"name,type,default=value"` sets a field's name, its column type, and
// what a missing value reads as. Each part is optional, and `meshsync:"-"` omits the field.
//
// If K is a struct, its fields are the key's columns. If K is a string or a []byte, the key is
// untyped, and named "key". Otherwise, the key is one column named "id". A field of R with the name
// of a key column holds that part of the key. The options may be nil.
func EnsureTable[K, R any](s *Space, name string, options *TableOptions) error {
	// A field that lacks its tag must not add a second column.
	known, options := &table{}, cmp.Or(options, &TableOptions{})
	if err := s.View(context.Background(), func(tx *Tx) error {
		opened, err := OpenTable[K, R](tx, name)
		if err == nil {
			known = opened.table
		}
		return err
	}); err != nil && !errors.Is(err, ErrNoCollection) {
		return err
	}
	var declared raw.Call // Declaring may run the user's methods, so it holds no lock.
	defer declared.Free()
	wanted := known.options(&declared, pointee(reflect.TypeFor[K]()), pointee(reflect.TypeFor[R]()))
	if !declared.OK() {
		return failure(&declared)
	}
	wanted.ByColumn, wanted.Widen = int32(bit(options.ByColumn)), uint64(bit(options.Widen))
	return s.node.do(func(c *raw.Call) {
		var handle raw.Table
		c.TableOpen(s.handle, c.CString(name), &wanted, &handle)
		c.TableClose(handle)
	})
}

func (t *table) options(c *raw.Call, key, row reflect.Type) raw.TableOptions {
	wanted := raw.TableOptions{Create: 1}
	if !isRecord(row) {
		c.Failf(raw.E_TYPE, "%v declares no columns; use a struct with exported fields and "+
			"without MarshalText", row)
		return wanted
	}
	keys := t.keyFields(c, key)
	columns := slices.DeleteFunc(slices.Clone(fieldsOf(c, row)), func(f field) bool {
		return slices.ContainsFunc(keys, func(k field) bool { return k.name == f.name }) ||
			t.keyPart(f.name) >= 0 && (len(keys) == 0 || len(t.keyNames) > 0)
	})
	wanted.Columns, wanted.ColumnsCount = t.declare(c, columns)
	wanted.Key, wanted.KeyCount = t.declare(c, keys)
	return wanted
}

// MakeNullable lets a column that an Arrow schema made required lack values, on every node. The same
// applies to its members and items.
func (s *Space) MakeNullable(table, column string) (version Version, err error) {
	err = s.node.do(func(c *raw.Call) {
		var handle raw.Table
		var token raw.Token
		if c.TableOpen(s.handle, c.CString(table), nil, &handle) {
			c.TableMakeNullable(handle, c.CString(column), nil, &token)
			c.TableClose(handle)
			version = versionOf(c, &token)
		}
	})
	return version, err
}

// DropOptions are the settings of [Space.DropTable].
type DropOptions struct {
	AllowMassDelete bool // Override the collection's delete guard.
}

// DropTable deletes a table or another collection with all its data on every node, so that the name
// can be used with other columns. Tags stay readable, and rows that are written concurrently
// survive. A large table takes several commits; repeat an interrupted call. The options may be nil.
func (s *Space) DropTable(
	ctx context.Context, name string, options *DropOptions,
) (version Version, err error) {
	err = s.node.interruptible(ctx, func(c *raw.Call, cancel *raw.ContentOptions) {
		var token raw.Token
		drop := raw.DropOptions{Progress: raw.OnPermille, User: cancel.User,
			Mass: uint64(bit(options != nil && options.AllowMassDelete))}
		if c.TableDrop(s.handle, c.CString(name), &drop, &token); c.Catch(raw.E_NOT_FOUND) {
			c.Failf(int32(ErrNoCollection), "no collection %q", name)
		}
		version = versionOf(c, &token)
	})
	return version, err
}
