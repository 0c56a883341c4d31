// SPDX-License-Identifier: Apache-2.0

// The cells of tables. The library checks them against their columns.

package meshsync

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"time"
	"unsafe"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// columnType names the column type that holds a Go type.
func columnType(t reflect.Type, lists int) string {
	v := reflect.Zero(t)
	switch is := traitsOf(t); {
	case t.Kind() == reflect.Pointer, is.value != nil:
		return columnType(unwrapped(t), lists)
	case is.time:
		return "time_ns"
	case t == reflect.TypeFor[time.Duration]():
		return "duration_ns"
	case t == reflect.TypeFor[json.RawMessage](), t == reflect.TypeFor[json.Number]():
	case isText(t), t.Kind() == reflect.String:
		return "str"
	case is.private && is.sql, is.opaque && !is.json:
		return columnType(ownType(t), lists)
	case t.Kind() == reflect.Bool:
		return "bool"
	case v.CanInt(), v.CanUint(), v.CanFloat():
		return fmt.Sprint(t.Kind().String()[:1], t.Size())
	case isList(v) && t.Elem() == reflect.TypeFor[byte]():
		return "bytes"
	case t.Kind() == reflect.Array && t.Elem().Kind() <= reflect.Float64 &&
		t.Elem().PkgPath() == "":
		return fmt.Sprintf("%s[%d]", columnType(t.Elem(), lists), t.Len())
	case isList(v) && lists < raw.LISTS_MAX:
		if inner := columnType(t.Elem(), lists+1); inner != "json" {
			return "list[" + inner + "]"
		}
	}
	return "json"
}

const timeRange = "time_ns holds the years 1678 to 2261; use a column tagged `meshsync:\",time\"`"

// rawCell may run the user's marshalers.
func rawCell(c *raw.Call, value any, column raw.Type, depth int) (cell raw.Cell) {
	given, kind := follow(c, value), &cell.Type.Kind
	switch {
	case isNil(given), tooDeep(c, depth):
		return cell
	case column == raw.Type{Kind: raw.KIND_JSON}:
		return jsonCell(c, value)
	case isUnset(given):
		return cell
	case given.Kind() == reflect.Struct && traitsOf(given.Type()).value != nil &&
		(column.Kind != raw.KIND_STR || !isText(given.Type())):
		checkConcealed(c, given)
		inner := given.FieldByIndex(traitsOf(given.Type()).value)
		return rawCell(c, inner.Interface(), column, depth+1)
	case column.Kind == raw.KIND_STRUCT && column.Lists == 0:
		return structCell(c, value, column, depth)
	case column.Kind == raw.KIND_MAP && column.Lists == 0:
		return mapCell(c, given, column, depth)
	case usesValuer(given.Type(), column):
		value = ownValue(c, given)
		if text, ok := value.(string); ok && column.Kind == raw.KIND_BYTES {
			value = []byte(text)
		}
		return rawCell(c, value, column, depth+1)
	case column.Kind != raw.KIND_NULL && column.Kind != raw.KIND_STR && given.Type() == numberType:
		return jsonCell(c, value) // A float64 would lose digits of a decimal.
	case isList(given) && given.Type().Elem() == reflect.TypeFor[float32]() &&
		column == embedding(given.Len()):
		floats := raw.Make[float32](c, given.Len())
		reflect.Copy(reflect.ValueOf(floats), given)
		data := (*byte)(unsafe.Pointer(&floats[0]))
		return raw.Cell{Type: column, Bytes: raw.Bytes{Data: data, Len: 4 * len(floats)}}
	}
	switch v := simplifyValue(c, value).(type) {
	case nil:
	case bool:
		*kind, cell.Integer = raw.KIND_BOOL, bit(v)
	case int64:
		*kind, cell.Integer = raw.KIND_I8, v
	case uint64:
		*kind, cell.Integer = raw.KIND_U8, int64(v)
	case float64:
		*kind, cell.Real = raw.KIND_F8, v
	case string:
		// The library parses times and decimals from JSON.
		if column.Kind >= raw.KIND_TIME &&
			(given.Kind() == reflect.String || isText(given.Type())) {
			return jsonCell(c, v)
		}
		*kind, cell.Bytes = raw.KIND_STR, raw.Copy(c, v)
	case []byte:
		if column.Kind < raw.KIND_STR {
			return rawCell(c, itemsOf(reflect.ValueOf(v)), column, depth)
		}
		*kind, cell.Bytes = raw.KIND_BYTES, raw.Copy(c, v)
	case time.Duration:
		*kind, cell.Integer = raw.KIND_DURATION_NS, int64(v)
	case time.Time:
		*kind, cell.Integer = timeCount(c, v, column.Kind)
	case []any:
		items := raw.Make[raw.Cell](c, len(v))
		column.Lists -= min(column.Lists, 1)
		for i, item := range v {
			items[i] = rawCell(c, item, column, depth+1)
		}
		cell.Type.Lists, cell.Items, cell.ItemsCount = 1, unsafe.SliceData(items), len(items)
	default:
		c.Failf(raw.E_TYPE, "%T needs a column of the type json, struct or map", value)
	}
	return cell
}

func isLocal(kind int32) bool { return kind == raw.KIND_LOCAL_TIME || kind == raw.KIND_LOCAL_TIME_NS }

// timeCount returns the kind and the number of a time's cell.
func timeCount(c *raw.Call, v time.Time, column int32) (int32, int64) {
	var coarse, fine int32 = raw.KIND_TIME, raw.KIND_TIME_NS
	if isLocal(column) {
		coarse, fine = raw.KIND_LOCAL_TIME, raw.KIND_LOCAL_TIME_NS
	}
	switch fitsFine := time.Unix(0, v.UnixNano()).Equal(v); {
	case isLocal(column) && v.Location() != time.UTC:
		c.Failf(raw.E_TYPE, "the column has no time zone; give the clock reading in time.UTC")
	case column == fine && v.IsZero(): // An unset time is a missing value.
	case column == fine && !fitsFine:
		c.Failf(raw.E_TYPE, "%v is out of range: %s", v, timeRange)
	case time.UnixMicro(v.UnixMicro()).Equal(v):
		return coarse, v.UnixMicro()
	case fitsFine:
		return fine, v.UnixNano()
	default:
		c.Failf(raw.E_TYPE, "%v is out of range; truncate it to microseconds", v)
	}
	return raw.KIND_NULL, 0
}

// embedding is the type f4[length], whose elements are copied at once.
func embedding(length int) raw.Type {
	return raw.Type{Kind: raw.KIND_F4, DimsCount: 1, Shape: [...]uint32{uint32(length), 0, 0, 0}}
}

func copyCells(c *raw.Call, cells []raw.Cell) []any {
	items := make([]any, len(cells))
	for i := range cells {
		items[i] = copyCell(c, &cells[i])
	}
	return items
}

func copyCell(c *raw.Call, cell *raw.Cell) any {
	switch kind, n := cell.Type.Kind, cell.Integer; {
	case cell.Type.Lists > 0:
		return copyCells(c, unsafe.Slice(cell.Items, cell.ItemsCount))
	case cell.Type.DimsCount > 0:
		return copyVector(kind, cell.Type.Shape[:cell.Type.DimsCount], cell.Bytes.Borrow())
	case kind == raw.KIND_NULL:
		return nil
	case kind <= raw.KIND_U8:
		return element(kind, uint64(n), 8)
	case kind <= raw.KIND_F8:
		return cell.Real
	case kind == raw.KIND_STR:
		return cell.Bytes.String()
	case kind == raw.KIND_BYTES:
		return cell.Bytes.Clone()
	case kind == raw.KIND_JSON:
		return json.RawMessage(cell.Bytes.Clone())
	case kind == raw.KIND_STRUCT:
		return namedCells(c, unsafe.Slice(cell.Items, cell.ItemsCount))
	case kind == raw.KIND_MAP:
		return copyMap(c, cell)
	case kind == raw.KIND_TIME, kind == raw.KIND_LOCAL_TIME:
		return time.UnixMicro(n).UTC()
	case kind == raw.KIND_TIME_NS, kind == raw.KIND_LOCAL_TIME_NS:
		return time.Unix(0, n).UTC()
	case kind == raw.KIND_DATE:
		return time.Unix(n*24*60*60, 0).UTC()
	case kind == raw.KIND_DURATION_NS:
		return time.Duration(n)
	case kind == raw.KIND_DURATION && n*1000/1000 == n:
		return time.Duration(n * 1000)
	}
	// Decimals, times of day, and durations beyond 292 years are text.
	return cellText(c, cell)
}

func cellText(c *raw.Call, cell *raw.Cell) any {
	var text [64]byte
	size := len(text)
	if !c.CellText(cell, &text[0], &size) {
		return nil
	}
	return string(text[:size])
}

func copyVector(kind int32, shape []uint32, data []byte) any {
	if len(shape) == 0 {
		var bits [8]byte
		copy(bits[:], data)
		return element(kind, binary.LittleEndian.Uint64(bits[:]), len(data))
	}
	if len(shape) == 1 && kind == raw.KIND_F4 {
		floats := make([]float32, shape[0])
		for i := range floats {
			floats[i] = math.Float32frombits(binary.LittleEndian.Uint32(data[4*i:]))
		}
		return floats
	}
	items := make([]any, shape[0])
	for i := range items {
		size := len(data) / len(items)
		items[i] = copyVector(kind, shape[1:], data[i*size:][:size])
	}
	return items
}

// element decodes a number or a boolean of size bytes.
func element(kind int32, bits uint64, size int) any {
	switch {
	case kind == raw.KIND_BOOL:
		return bits != 0
	case kind <= raw.KIND_I8:
		return signed(bits, size)
	case kind <= raw.KIND_U8:
		return narrow(bits)
	case kind == raw.KIND_F8:
		return math.Float64frombits(bits)
	}
	// Move the bits of an f2 to their places in an f8, and correct the exponent's bias.
	wide := bits>>15<<63 | bits&0x7fff<<42
	if bits&0x7c00 == 0x7c00 {
		wide |= 0x7ff << 52 // Infinity or NaN.
	}
	return math.Float64frombits(wide) * 0x1p1008
}
