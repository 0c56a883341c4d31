// SPDX-License-Identifier: Apache-2.0

// The values of registers and map fields.

package meshsync

import (
	"encoding/json"
	"reflect"
	"slices"
	"time"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// Msgpack is one MessagePack value in canonical form. [As] decodes it.
type Msgpack []byte

// Nested stands for a map or a set. Read its content with [Collection.At].
type Nested struct{}

// Opaque is a row for [Table.Decode], or a value of a type that only a later release knows.
type Opaque struct {
	kind int32
	data string
}

// An Array is an n-dimensional array of numbers, as in NumPy.
type Array struct {
	DType string // Such as "f4" or "i8", where the digit counts bytes.
	Shape []uint64
	Data  []byte // Little-endian, in row-major order.
}

// As converts the result of a read, as in As[int](counters.Get("total")). A value that does not fit
// gives [ErrType]. In particular, nil needs a type that can be nil or unset.
//
// Reads return nil, bool, int64, float64, string, []byte, [json.RawMessage], [Msgpack], [Array],
// [File], [Nested] or [Opaque]. As[any] decodes Msgpack and JSON into maps and slices.
func As[T any](value any, err error) (T, error) {
	if same, ok := value.(T); err != nil || ok && reflect.TypeFor[T]().Kind() != reflect.Interface {
		return same, err
	}
	var result T
	err = unlocked(func(c *raw.Call) { assign(c, reflect.ValueOf(&result).Elem(), value) })
	return result, err
}

func isStorable(value any) bool {
	switch value.(type) {
	case nil, bool, int64, float64, string, []byte, json.RawMessage, Msgpack, Array, File, Opaque:
		return true
	}
	return false
}

// storable prepares a value for rawValue. It may run the user's marshalers.
func storable(value any) (any, error) { return storableBy(unlocked, value) }

func storableBy(run func(func(*raw.Call)) error, value any) (any, error) {
	if isStorable(value) {
		return value, nil
	}
	err := run(func(c *raw.Call) {
		given := follow(c, value)
		if value = simplifyValue(c, value); !isStorable(value) && c.OK() {
			var canonical raw.Value
			if duration, ok := value.(time.Duration); ok {
				value = duration.String()
			} else if loose := pack(c, nil, given.Interface(), true, 0); c.OK() {
				c.ValuePack(&loose[0], len(loose), &raw.Make[byte](c, 2*len(loose))[0], &canonical)
				value = Msgpack(canonical.Bytes.Clone())
			}
		}
		if !isNil(given) && !isPlain(given.Type()) {
			verify(c, given, func(to reflect.Value) { assign(c, to, value) })
		}
	})
	return value, err
}

func bit(truth bool) int64 {
	if truth {
		return 1
	}
	return 0
}

func rawValue(c *raw.Call, value any) *raw.Value {
	out := raw.New(c, raw.Value{})
	switch v := value.(type) {
	case nil:
	case bool:
		out.Type, out.Integer = raw.VALUE_BOOL, bit(v)
	case int64:
		out.Type, out.Integer = raw.VALUE_INT, v
	case float64:
		out.Type, out.Real = raw.VALUE_FLOAT, v
	case string:
		out.Type, out.Bytes = raw.VALUE_STRING, raw.Copy(c, v)
	case []byte:
		out.Type, out.Bytes = raw.VALUE_BYTES, raw.Copy(c, v)
	case json.RawMessage:
		out.Type, out.Bytes = raw.VALUE_JSON, raw.Copy(c, v)
	case Msgpack:
		out.Type, out.Bytes = raw.VALUE_MSGPACK, raw.Copy(c, v)
	case File:
		if v.reference == "" {
			c.Failf(raw.E_INVALID, "the File is empty; pass the result of AddFile or of a read")
		}
		out.Type, out.Bytes = raw.VALUE_CONTENT, raw.Copy(c, v.reference)
	case Opaque:
		out.Type, out.Bytes = v.kind, raw.Copy(c, v.data)
	case Array:
		array := raw.Array{Data: raw.Copy(c, v.Data), DimsCount: uint32(len(v.Shape))}
		if copy(array.Shape[:], v.Shape) < len(v.Shape) {
			c.Failf(raw.E_LIMIT, "an array has up to %d dimensions", len(array.Shape))
		}
		for array.Dtype = raw.DTYPE_BF16; array.Dtype > 0 && c.DtypeName(array.Dtype) != v.DType; {
			array.Dtype--
		}
		c.ArrayPack(&array, &raw.Make[byte](c, raw.ARRAY_HEAD_BYTES_MAX+len(v.Data))[0], out)
	default:
		c.Failf(raw.E_TYPE, "%T is not a stored value; pass the result of a read", value)
	}
	return out
}

func copyValue(c *raw.Call, v *raw.Value) any {
	if !c.OK() {
		return nil
	}
	switch v.Type {
	case raw.VALUE_NIL:
		return nil
	case raw.VALUE_BOOL:
		return v.Integer != 0
	case raw.VALUE_INT:
		return v.Integer
	case raw.VALUE_FLOAT:
		return v.Real
	case raw.VALUE_STRING:
		return v.Bytes.String()
	case raw.VALUE_BYTES:
		return v.Bytes.Clone()
	case raw.VALUE_JSON:
		return json.RawMessage(v.Bytes.Clone())
	case raw.VALUE_MSGPACK:
		return Msgpack(v.Bytes.Clone())
	case raw.VALUE_CONTENT:
		var described raw.ContentDescription
		c.ContentDescribe(v, &described)
		return File{v.Bytes.String(), int64(described.Bytes)}
	case raw.VALUE_ARRAY:
		var array raw.Array
		if !c.ArrayRead(v, &array) {
			return nil
		}
		shape := slices.Clone(array.Shape[:array.DimsCount])
		return Array{c.DtypeName(array.Dtype), shape, array.Data.Clone()}
	}
	return Opaque{v.Type, v.Bytes.String()}
}
