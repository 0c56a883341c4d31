// SPDX-License-Identifier: Apache-2.0

// Exact conversions between the user's types and the few types that cells and MessagePack hold.

package meshsync

import (
	"cmp"
	"encoding"
	"encoding/json"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// depthMax stops cyclic values, and bounds the stack for foreign ones.
const depthMax = 256

func tooDeep(c *raw.Call, depth int) bool {
	if depth > depthMax {
		c.Failf(raw.E_LIMIT, "the value is cyclic, or nested more than %d levels deep", depthMax)
	}
	return !c.OK()
}

// A field has the tag `meshsync:"name,type"`, in which both parts are optional, or `meshsync:"-"`.
type field struct {
	name, column string
	index        []int
	goType       reflect.Type
}

var fieldCache sync.Map // From reflect.Type to []field.

// isText excludes a struct that may only inherit MarshalText, which would drop its other fields.
func isText(t reflect.Type) bool {
	text := reflect.TypeFor[encoding.TextMarshaler]()
	if !reflect.PointerTo(t).Implements(text) {
		return false
	}
	return t.Kind() != reflect.Struct || t.NumField() == 1 ||
		!slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
			return f.Anonymous && (f.Type.Implements(text) || isText(f.Type))
		})
}

func isRecord(t reflect.Type) bool { return t != nil && t.Kind() == reflect.Struct && !isText(t) }

func collectFields(c *raw.Call, t reflect.Type, outer []int) (fields []field) {
	for i := range t.NumField() {
		f := t.Field(i)
		tag, index := f.Tag.Get("meshsync"), slices.Concat(outer, f.Index)
		embeds := f.Anonymous && isRecord(f.Type)
		if tag == "" && f.Tag.Get("json") == "-" && (embeds || f.IsExported()) {
			// Storing it could replicate a secret, and omitting it could lose data.
			c.Failf(raw.E_TYPE, "the field %s of %v has `json:\"-\"`; add `meshsync:\"-\"` to "+
				"omit it, or a name such as `meshsync:%[1]q` to store and replicate it", f.Name, t)
		} else if embeds && tag == "" {
			fields = append(fields, collectFields(c, f.Type, index)...)
		} else if f.IsExported() && tag != "-" {
			name, column, _ := strings.Cut(tag, ",")
			fields = append(fields, field{cmp.Or(name, f.Name), column, index, f.Type})
		}
	}
	return fields
}

func fieldsOf(c *raw.Call, t reflect.Type) []field {
	if cached, ok := fieldCache.Load(t); ok {
		return cached.([]field)
	}
	fields, names := collectFields(c, t, nil), map[string]bool{}
	for _, f := range fields {
		names[f.name] = true
	}
	for _, f := range reflect.VisibleFields(t) {
		if f.Anonymous && f.Type.Kind() == reflect.Pointer && !f.IsExported() &&
			f.Tag.Get("meshsync") != "-" {
			c.Failf(raw.E_TYPE, "%v embeds the unexported %v; embed it by value", t, f.Type)
		}
	}
	if len(fields) == 0 || len(names) < len(fields) {
		c.Failf(raw.E_TYPE, "%v needs exported fields with distinct names", t)
	}
	if c.OK() {
		fieldCache.Store(t, fields)
	}
	return fields
}

func isNilable(v reflect.Value) bool {
	k := v.Kind()
	return k == reflect.Pointer || k == reflect.Interface || k == reflect.Slice || k == reflect.Map
}

func isNil(v reflect.Value) bool { return !v.IsValid() || isNilable(v) && v.IsNil() }

func isList(v reflect.Value) bool { return v.Kind() == reflect.Slice || v.Kind() == reflect.Array }

// simplify converts the outer level of a value to a storable type, a time, a duration, a uint64
// beyond int64, a []any or a map[string]any.
func simplify(c *raw.Call, value any) any {
	v := reflect.ValueOf(value)
	for depth := 0; v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface; depth++ {
		if v = v.Elem(); tooDeep(c, depth) {
			return nil
		}
	}
	if isNil(v) {
		return nil
	}
	switch value = v.Interface(); known := value.(type) {
	case time.Time, time.Duration, []any, map[string]any:
		return value
	case json.Number:
		return parseNumber(c, string(known))
	}
	switch {
	case isStorable(value):
		return value
	case isText(v.Type()):
		text, err := pointerTo(v).(encoding.TextMarshaler).MarshalText()
		mismatch(c, err)
		return string(text)
	case v.Kind() == reflect.Bool:
		return v.Bool()
	case v.Kind() == reflect.String:
		return v.String()
	case v.CanInt():
		return v.Int()
	case v.CanUint():
		return narrow(v.Uint())
	case v.CanFloat():
		return v.Float()
	}
	return simplifyContainer(c, v)
}

// pointerTo copies a value, so that its methods with a pointer receiver apply.
func pointerTo(v reflect.Value) any {
	pointer := reflect.New(v.Type())
	pointer.Elem().Set(v)
	return pointer.Interface()
}

func narrow(number uint64) any {
	if number > math.MaxInt64 {
		return number
	}
	return int64(number)
}

func parseNumber(c *raw.Call, text string) (number any) {
	var err error
	if strings.ContainsAny(text, ".eE") {
		number, err = strconv.ParseFloat(text, 64)
	} else if number, err = strconv.ParseInt(text, 10, 64); err != nil {
		number, err = strconv.ParseUint(text, 10, 64)
	}
	mismatch(c, err)
	return number
}

func simplifyContainer(c *raw.Call, v reflect.Value) any {
	named := map[string]any{}
	switch {
	case isList(v) && v.Type().Elem() == reflect.TypeFor[byte]():
		data := make([]byte, v.Len())
		reflect.Copy(reflect.ValueOf(data), v)
		return data
	case isList(v):
		return itemsOf(v)
	case v.Kind() == reflect.Map && v.Type().Key().Kind() == reflect.String:
		for key, item := range v.Seq2() {
			named[key.String()] = item.Interface()
		}
	case v.Kind() == reflect.Struct:
		for _, f := range fieldsOf(c, v.Type()) {
			named[f.name] = v.FieldByIndex(f.index).Interface()
		}
	default:
		c.Failf(raw.E_TYPE, "%v cannot be stored; use a struct or a map with string keys", v.Type())
	}
	return named
}

func itemsOf(v reflect.Value) []any {
	items := make([]any, v.Len())
	for i := range items {
		items[i] = v.Index(i).Interface()
	}
	return items
}

// assign stores a value that was read in an addressable zero value.
func assign(c *raw.Call, to reflect.Value, value any) {
	from := reflect.ValueOf(value)
	packed, isPacked := value.(Msgpack)
	document, isJSON := value.(json.RawMessage)
	text, isString := value.(string)
	parser, parses := to.Addr().Interface().(encoding.TextUnmarshaler)
	switch {
	case !c.OK():
	case value == nil, isJSON && to.Type() != from.Type() && isNull(document):
		if !isNilable(to) {
			c.Failf(raw.E_TYPE, "the value is missing; read it into a *%v", to.Type())
		}
	case from.Type() == to.Type():
		to.Set(from)
	case to.Kind() == reflect.Pointer:
		to.Set(reflect.New(to.Type().Elem()))
		assign(c, to.Elem(), value)
	case isPacked:
		assign(c, to, unpack(c, packed))
	case isJSON:
		assignJSON(c, to, document)
	case isString && parses:
		mismatch(c, parser.UnmarshalText([]byte(text)))
	case from.Type().AssignableTo(to.Type()):
		to.Set(from)
	case to.CanFloat() && from.CanFloat():
		if to.SetFloat(from.Float()); to.Float() != from.Float() && !math.IsNaN(from.Float()) {
			refuseRounding(c, to)
		}
	case !assignScalar(to, from) && !assignContainer(c, to, from):
		c.Failf(raw.E_TYPE, "the stored %T does not fit in %v", value, to.Type())
	}
}

func exactNumber(v reflect.Value) *big.Float {
	switch {
	case v.Type() == reflect.TypeFor[time.Duration](): // A plain number has no unit.
	case v.CanInt():
		return new(big.Float).SetInt64(v.Int())
	case v.CanUint():
		return new(big.Float).SetUint64(v.Uint())
	case v.CanFloat() && !math.IsNaN(v.Float()):
		return big.NewFloat(v.Float())
	}
	return nil
}

func refuseRounding(c *raw.Call, to reflect.Value) {
	c.Failf(raw.E_TYPE, "the number would be rounded in %v; use a float64", to.Type())
}

func assignScalar(to, from reflect.Value) bool {
	if kind := to.Kind(); kind == from.Kind() && (kind == reflect.String || kind == reflect.Bool) {
		to.Set(from.Convert(to.Type()))
		return true
	}
	number := exactNumber(from)
	if number != nil && to.Type() == reflect.TypeFor[json.Number]() {
		text, err := json.Marshal(from.Interface())
		to.SetString(string(text))
		return err == nil
	}
	if number == nil || exactNumber(to) == nil {
		return false
	}
	to.Set(from.Convert(to.Type()))
	return exactNumber(to).Cmp(number) == 0
}

// checkNames catches a field without its tag, which would otherwise read as missing.
func checkNames[T any](c *raw.Call, fields []field, stored map[string]T) {
	bare := func(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }
	for _, f := range fields {
		if _, known := stored[f.name]; known {
			continue
		}
		for name := range stored {
			taken := func(other field) bool { return other.name == name }
			if bare(name) == bare(f.name) && !slices.ContainsFunc(fields, taken) {
				c.Failf(raw.E_TYPE, "no value %q; tag the field `meshsync:%q`", f.name, name)
			}
		}
	}
}

func assignMap(c *raw.Call, to, from reflect.Value) {
	to.Set(reflect.MakeMap(to.Type()))
	for key, value := range from.Seq2() {
		item := reflect.New(to.Type().Elem()).Elem()
		within(c, "field", key, func() { assign(c, item, value.Interface()) })
		to.SetMapIndex(key.Convert(to.Type().Key()), item)
	}
}

func assignContainer(c *raw.Call, to, from reflect.Value) bool {
	named, isMap := from.Interface().(map[string]any)
	switch {
	case isList(from) && isList(to) && (to.Kind() == reflect.Slice || to.Len() == from.Len()):
		if to.Kind() == reflect.Slice {
			to.Set(reflect.MakeSlice(to.Type(), from.Len(), from.Len()))
		}
		if to.Type().Elem() == from.Type().Elem() {
			reflect.Copy(to, from)
			break
		}
		for i, item := range itemsOf(from) {
			assign(c, to.Index(i), item)
		}
	case isMap && to.Kind() == reflect.Struct:
		fields := fieldsOf(c, to.Type())
		checkNames(c, fields, named)
		for _, f := range fields {
			within(c, "field", f.name, func() {
				assign(c, to.FieldByIndex(f.index), named[f.name])
			})
		}
	case isMap && to.Kind() == reflect.Map && to.Type().Key().Kind() == reflect.String:
		assignMap(c, to, from)
	default:
		return false
	}
	return true
}
