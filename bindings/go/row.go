// SPDX-License-Identifier: Apache-2.0

// Conversions of rows that depend on the table's column types and key.

package meshsync

import (
	"encoding/json"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// keyPart returns the position of the key column that a field of a row repeats, or -1.
func (t *table) keyPart(name string) int {
	if _, isColumn := t.columns[name]; isColumn {
		return -1
	} else if len(t.keyNames) == 0 && name == "key" {
		return 0
	} else if at := slices.Index(t.keyNames, name); at >= 0 {
		return at
	}
	return slices.IndexFunc(t.keyNames, func(key string) bool { return bare(key) == bare(name) })
}

func (t *table) typeOf(name string) raw.Type {
	if at := t.keyPart(name); at >= 0 && at < len(t.keyTypes) {
		return t.keyTypes[at]
	}
	return t.columns[name]
}

// usesValuer selects Value and Scan if a column cannot hold the type as it is.
func usesValuer(t reflect.Type, column raw.Type) bool {
	kind, is := column.Kind, traitsOf(t)
	switch {
	case !is.sql, is.valid != nil, is.time, column.Lists > 0, column.DimsCount > 0,
		kind == raw.KIND_NULL, kind == raw.KIND_JSON, hasMembers(kind):
		return false
	case is.text, t.Kind() == reflect.String:
		return kind != raw.KIND_STR && kind < raw.KIND_TIME
	case isScalar(t):
		return kind > raw.KIND_F8 && kind != raw.KIND_DECIMAL
	}
	return kind != raw.KIND_BYTES || t.Kind() == reflect.Struct || columnType(t, 0) != "bytes"
}

// scanned is a value that assign passes to a Scan method.
type scanned struct{ value any }

// fromColumn reverses the conversion that the library makes when a type is written to a column.
func fromColumn(c *raw.Call, value any, column raw.Type, t reflect.Type) any {
	t = unwrapped(t)
	if value == nil || reflect.TypeOf(value) == t {
		return value
	} else if column.Kind == raw.KIND_MAP && column.Lists == 0 {
		return fromMap(c, value, column, t)
	} else if usesValuer(t, column) {
		// Scan may only know the type that Value returns.
		own := reflect.New(ownType(t)).Elem()
		restore := func(c *raw.Call) { assign(c, own, fromColumn(c, value, column, own.Type())) }
		if unlocked(restore) == nil {
			value = own.Interface()
		} else if data, ok := value.([]byte); ok && own.Kind() == reflect.String {
			value = string(data)
		}
		return scanned{value}
	}
	textual := t.Kind() == reflect.String || isText(t)
	numeric := isScalar(t) && !textual && t.Kind() != reflect.Bool && t != durationType
	switch v := value.(type) {
	case []any:
		if column.Lists -= min(column.Lists, 1); isList(reflect.Zero(t)) {
			for i := range v {
				v[i] = fromColumn(c, v[i], column, t.Elem())
			}
		}
	case map[string]any:
		types := memberTypes(c, column)
		fromColumns(c, v, func(name string) raw.Type { return types[name] }, t)
	case bool:
		if numeric || t == numberType {
			return bit(v)
		}
	case string:
		if numeric && column.Kind == raw.KIND_DECIMAL {
			return decimalNumber(c, v)
		}
	case json.RawMessage: // A cell that the library has yet to parse.
		var text string
		if column.Kind >= raw.KIND_TIME && json.Unmarshal(v, &text) == nil {
			return text
		}
	case time.Duration:
		if textual {
			cell := raw.Cell{Type: raw.Type{Kind: raw.KIND_DURATION_NS}, Integer: int64(v)}
			return cellText(c, &cell)
		}
	case time.Time:
		if textual {
			return timeText(v, column, t)
		}
	}
	return value
}

// decimalNumber accepts a float's exact value, and its shortest decimal.
func decimalNumber(c *raw.Call, text string) any {
	exact, ok := new(big.Rat).SetString(text)
	switch {
	case !ok:
		return text
	case exact.IsInt() && (exact.Num().IsInt64() || exact.Num().IsUint64()):
		return parseNumber(c, exact.Num().String())
	}
	number, isExact := exact.Float64()
	if !isExact && !sameDecimal(text, strconv.FormatFloat(number, 'g', -1, 64)) {
		c.Failf(raw.E_TYPE, "the decimal would be rounded; use a string or a decimal type")
	}
	return number
}

// timeText returns the first exact form of a time that a type parses.
func timeText(at time.Time, column raw.Type, t reflect.Type) string {
	full := at.Format(time.RFC3339Nano)
	forms := []string{full, strings.TrimSuffix(full, "Z"), strings.TrimSuffix(full, "T00:00:00Z")}
	if column.Kind == raw.KIND_DATE {
		slices.Reverse(forms)
	} else if isLocal(column.Kind) {
		forms[0], forms[1] = forms[1], forms[0]
	}
	for _, text := range forms {
		if unlocked(func(c *raw.Call) { assign(c, reflect.New(t).Elem(), text) }) == nil {
			return text
		}
	}
	return full
}

// assignCells assigns the cells of a row or a key to a struct or a map.
func (t *table) assignCells(c *raw.Call, to reflect.Value, cells map[string]any) {
	fromColumns(c, cells, t.typeOf, pointee(to.Type()))
	assign(c, to, cells)
}

// fromColumns applies fromColumn to the cells of a row or a struct.
func fromColumns(
	c *raw.Call, cells map[string]any, typeOf func(string) raw.Type, record reflect.Type,
) {
	convert := func(name string, goType reflect.Type) {
		if value := cells[name]; value != nil && reflect.TypeOf(value) != goType && c.OK() {
			cells[name] = fromColumn(c, value, typeOf(name), goType)
			locate(c, "field", name)
		}
	}
	if isRecord(record) {
		for _, f := range fieldsOf(c, record) {
			convert(f.name, f.goType)
		}
	} else if record.Kind() == reflect.Map && record.Elem().Kind() != reflect.Interface {
		for name := range cells {
			convert(name, record.Elem())
		}
	}
}

// rowCells converts the values of a row, which has no key fields left.
func (t *table) rowCells(c *raw.Call, row reflect.Value, named map[string]any) []raw.Cell {
	cells := raw.Make[raw.Cell](c, len(named))[:0]
	add := func(f *field) {
		value, wanted := named[f.name]
		if !wanted || !c.OK() {
			return
		}
		column := t.columns[f.name]
		cell := rawCell(c, value, column, 0)
		if f.fallback != "" || !isPlain(f.goType) {
			given := reflect.New(f.goType).Elem()
			if value != nil {
				given.Set(reflect.ValueOf(value))
			}
			verify(c, given, func(to reflect.Value) {
				f.set(c, to, fromColumn(c, copyCell(c, &cell), column, f.goType))
			})
		}
		cell.Name = c.CString(f.name)
		cells = append(cells, cell)
		locate(c, "column", f.name)
	}
	if row.Kind() == reflect.Struct {
		fields := fieldsOf(c, row.Type())
		for i := range fields {
			add(&fields[i])
		}
	} else {
		for name := range named {
			add(&field{name: name, goType: row.Type().Elem()})
		}
	}
	return cells
}
