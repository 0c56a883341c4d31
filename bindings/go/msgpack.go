// SPDX-License-Identifier: Apache-2.0

// MessagePack, with the extensions for times and arrays that Python writes.

package meshsync

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"time"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

const extTime, extArray = 0xff, 5

// packHead appends a number in the shortest of the forms that begin at code, with size bytes.
func packHead(out []byte, code byte, size int, number uint64) []byte {
	for number>>(8*size) != 0 {
		code, size = code+1, 2*size
	}
	return append(append(out, code), binary.BigEndian.AppendUint64(nil, number)[8-size:]...)
}

func packExt(out []byte, kind byte, data []byte) []byte {
	return append(append(packHead(out, 0xc7, 1, uint64(len(data))), kind), data...)
}

func packTime(at time.Time) []byte {
	order, seconds, nanos := binary.BigEndian, uint64(at.Unix()), uint32(at.Nanosecond())
	if seconds>>32 == 0 && nanos == 0 {
		return order.AppendUint32(nil, uint32(seconds))
	} else if seconds>>34 == 0 {
		return order.AppendUint64(nil, uint64(nanos)<<34|seconds)
	}
	return order.AppendUint64(order.AppendUint32(nil, nanos), seconds)
}

// packable is like simplify, but also converts the types that only a declared type can restore.
func packable(c *raw.Call, v reflect.Value) any {
	switch {
	case isNil(v):
		return nil
	case v.Type() == durationType:
		return time.Duration(v.Int()).String() // A plain number would have no unit.
	case v.Type() == documentType:
		return v.Bytes()
	case v.Kind() == reflect.Map && v.Type().Key().Kind() != reflect.String && !isText(v.Type()):
		checkConcealed(c, v)
		named := make(map[string]any, v.Len())
		for key, item := range v.Seq2() {
			checkConcealedKey(c, key)
			named[memberName(c, key)] = item.Interface()
		}
		return named
	}
	return simplifyValue(c, v.Interface())
}

// pack appends a value, whose type is declared unless it lies within an interface. The library
// makes the result canonical.
func pack(c *raw.Call, out []byte, value any, declared bool, depth int) []byte {
	if len(out) > raw.VALUE_BYTES_MAX {
		c.Failf(raw.E_LIMIT, "a value has up to %d bytes; store a file", raw.VALUE_BYTES_MAX)
	}
	if tooDeep(c, depth) {
		return nil
	}
	given := follow(c, value)
	if declared {
		value = packable(c, given)
	} else {
		value = simplifyValue(c, value)
	}
	if isList(given) || given.Kind() == reflect.Map {
		declared = declared && given.Type().Elem().Kind() != reflect.Interface
	}
	switch v := value.(type) {
	case nil:
		return append(out, 0xc0)
	case bool:
		return append(out, 0xc2+byte(bit(v)))
	case int64:
		if -32 <= v && v < 128 {
			return append(out, byte(v))
		} else if v < 0 {
			return packHead(out, 0xd3, 8, uint64(v))
		}
		return packHead(out, 0xcc, 1, uint64(v))
	case uint64:
		return packHead(out, 0xcf, 8, v)
	case float64:
		return packHead(out, 0xcb, 8, math.Float64bits(v))
	case string:
		return append(packHead(out, 0xd9, 1, uint64(len(v))), v...)
	case []byte:
		return append(packHead(out, 0xc4, 1, uint64(len(v))), v...)
	case time.Time:
		return packExt(out, extTime, packTime(v))
	case Array:
		return packExt(out, extArray, rawValue(c, v).Bytes.Borrow())
	case []any:
		out = packHead(out, 0xdc, 2, uint64(len(v)))
		for _, item := range v {
			out = pack(c, out, item, declared, depth+1)
		}
	case map[string]any:
		out = packHead(out, 0xde, 2, uint64(len(v)))
		loose := map[string]bool{}
		if given.Kind() == reflect.Struct {
			for _, f := range fieldsOf(c, given.Type()) {
				if f.goType.Kind() == reflect.Interface {
					loose[f.name] = true
				}
			}
		}
		for name, item := range v {
			if !c.OK() {
				break
			}
			out = append(packHead(out, 0xd9, 1, uint64(len(name))), name...)
			if out = pack(c, out, item, declared && !loose[name], depth+1); c.Status == raw.E_TYPE {
				c.Message = fmt.Sprintf("field %q: %s", name, c.Message)
			}
		}
	case time.Duration, json.RawMessage:
		c.Failf(raw.E_TYPE, "a %T within an interface would lose its type; use a struct", v)
	default:
		c.Failf(raw.E_TYPE, "MessagePack cannot hold %T; convert it, or store it separately", v)
	}
	return out
}

type unpacker struct {
	*raw.Call
	rest []byte
}

func unpack(c *raw.Call, data []byte) any {
	u := unpacker{c, data}
	value := u.value(0)
	u.require(len(u.rest) == 0)
	return value
}

func (u *unpacker) require(valid bool) bool {
	if !valid {
		u.Failf(raw.E_INVALID, "the value is not canonical MessagePack")
	}
	return u.OK()
}

func (u *unpacker) take(size uint64) (data []byte) {
	if u.require(size <= uint64(len(u.rest))) {
		data, u.rest = u.rest[:size], u.rest[size:]
	}
	return data
}

func (u *unpacker) number(size uint64) (number uint64) {
	for _, digit := range u.take(size) {
		number = number<<8 | uint64(digit)
	}
	return number
}

func (u *unpacker) value(depth int) any {
	switch code := u.number(1); {
	case tooDeep(u.Call, depth), code == 0xc0, !u.require(code != 0xc1 && code != 0xca):
		return nil
	case code < 0x80, code >= 0xe0:
		return int64(int8(code))
	case code < 0x90:
		return u.fields(code-0x80, depth)
	case code < 0xa0:
		return u.items(code-0x90, depth)
	case code < 0xc0:
		return string(u.take(code - 0xa0))
	case code < 0xc4:
		return code == 0xc3
	case code < 0xc7:
		return bytes.Clone(u.take(u.number(1 << (code - 0xc4))))
	case code < 0xca:
		return u.ext(u.number(1 << (code - 0xc7)))
	case code == 0xcb:
		return math.Float64frombits(u.number(8))
	case code < 0xd0:
		return narrow(u.number(1 << (code - 0xcc)))
	case code < 0xd4:
		return signed(u.number(1<<(code-0xd0)), 1<<(code-0xd0))
	case code < 0xd9:
		return u.ext(1 << (code - 0xd4))
	case code < 0xdc:
		return string(u.take(u.number(1 << (code - 0xd9))))
	case code < 0xde:
		return u.items(u.number(2<<(code-0xdc)), depth)
	default:
		return u.fields(u.number(2<<(code-0xde)), depth)
	}
}

// signed extends the sign of a number of size bytes.
func signed(number uint64, size int) int64 { return int64(number<<(64-8*size)) >> (64 - 8*size) }

func (u *unpacker) items(count uint64, depth int) []any {
	items := []any{}
	for ; count > 0 && u.OK(); count-- {
		items = append(items, u.value(depth+1))
	}
	return items
}

func (u *unpacker) fields(count uint64, depth int) map[string]any {
	fields := map[string]any{}
	for ; count > 0 && u.OK(); count-- {
		if name, ok := u.value(depth + 1).(string); u.require(ok) {
			fields[name] = u.value(depth + 1)
		}
	}
	return fields
}

func (u *unpacker) ext(size uint64) any {
	var seconds, nanos uint64
	switch kind := u.number(1); {
	case kind == extArray:
		data := raw.Copy(u.Call, u.take(size))
		return copyValue(u.Call, &raw.Value{Type: raw.VALUE_ARRAY, Bytes: data})
	case kind != extTime:
		u.Failf(raw.E_TYPE, "unknown MessagePack extension %d; if this is a row, use a Table", kind)
	case size == 12:
		nanos, seconds = u.number(4), u.number(8)
	case u.require(size == 4 || size == 8):
		both := u.number(size)
		nanos, seconds = both>>34, both&(1<<34-1)
	}
	u.require(nanos < 1e9)
	return time.Unix(int64(seconds), int64(nanos)).UTC()
}
