// SPDX-License-Identifier: Apache-2.0

// Exact conversions between the user's types and the few types that cells and MessagePack hold.

package meshsync

import (
	"encoding"
	"encoding/json"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"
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

func isScalar(t reflect.Type) bool {
	return t.Kind() <= reflect.Float64 || t.Kind() == reflect.String
}

// follow returns the value behind pointers and interfaces, which is invalid after a nil.
func follow(c *raw.Call, value any) reflect.Value {
	v := reflect.ValueOf(value)
	for depth := 0; v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface; depth++ {
		if v = v.Elem(); tooDeep(c, depth) {
			return reflect.Value{}
		}
	}
	return v
}

func isNilable(v reflect.Value) bool {
	k := v.Kind()
	return k == reflect.Pointer || k == reflect.Interface || k == reflect.Slice || k == reflect.Map
}

func isNil(v reflect.Value) bool { return !v.IsValid() || isNilable(v) && v.IsNil() }

func isList(v reflect.Value) bool { return v.Kind() == reflect.Slice || v.Kind() == reflect.Array }

// simplifyValue is simplify for all but keys, which must still find their rows.
func simplifyValue(c *raw.Call, value any) any {
	if v := follow(c, value); v.IsValid() {
		checkConcealed(c, v)
	}
	return simplify(c, value)
}

// simplify converts the outer level of a value to a storable type, a time, a duration, a uint64
// beyond int64, a []any or a map[string]any.
func simplify(c *raw.Call, value any) any {
	v := follow(c, value)
	if isNil(v) || isUnset(v) && !isRecord(v.Type()) {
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
		return textOf(c, v)
	case v.Kind() == reflect.Struct && needsMethods(v):
		return ownValue(c, v)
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
			checkConcealedKey(c, key)
			named[key.String()] = item.Interface()
		}
	case v.Kind() == reflect.Struct:
		for _, f := range fieldsOf(c, v.Type()) {
			f.checkHidden(c, v)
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
	wrapped, isScanned := value.(scanned)
	parser, parses := to.Addr().Interface().(encoding.TextUnmarshaler)
	switch {
	case !c.OK():
	case value == nil, isJSON && to.Type() != from.Type() && isNull(document):
		assignMissing(c, to, isJSON)
	case from.Type() == to.Type():
		to.Set(from)
	case to.Kind() == reflect.Pointer:
		to.Set(reflect.New(to.Type().Elem()))
		assign(c, to.Elem(), value)
	case isPacked:
		assign(c, to, unpack(c, packed))
	case to.Kind() == reflect.Struct && isInnerValue(to.Type(), value):
		is := traitsOf(to.Type())
		to.FieldByIndex(is.valid).SetBool(true)
		assign(c, to.FieldByIndex(is.value), value)
	case isScanned:
		decodeOwn(c, to, wrapped.value)
	case isJSON:
		assignJSON(c, to, document)
	case isString && parses:
		acceptZero(c, to, text, parser.UnmarshalText([]byte(text)))
	case isString && to.Type() == durationType:
		duration, err := time.ParseDuration(text)
		mismatch(c, err)
		to.SetInt(int64(duration))
	case to.Kind() == reflect.Struct && from.Kind() != reflect.Map && traitsOf(to.Type()).private:
		decodeOwn(c, to, value)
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

// isInnerValue tells the content of a type like sql.NullString from an encoding of the whole type.
func isInnerValue(t reflect.Type, value any) bool {
	if traitsOf(t).value == nil {
		return false
	}
	switch v := value.(type) {
	case map[string]any:
		return false
	case json.RawMessage:
		return !isObject(v) && !implements[json.Unmarshaler](t) &&
			!implements[encoding.TextUnmarshaler](t)
	case string:
		return !implements[encoding.TextUnmarshaler](t)
	}
	return true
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

func bare(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }

// checkNames catches a field without its tag, which would otherwise read as missing.
func checkNames[T any](c *raw.Call, fields []field, stored map[string]T) {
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
		to.SetMapIndex(mapKey(c, key, to.Type().Key()), item)
	}
	if to.Len() != from.Len() {
		c.Failf(raw.E_TYPE, "two names give the same key of %v; use string keys", to.Type())
	}
}

// mapKey is the reverse of memberName.
func mapKey(c *raw.Call, name reflect.Value, t reflect.Type) reflect.Value {
	key := reflect.New(t).Elem()
	if name.Kind() == t.Kind() {
		return name.Convert(t)
	} else if !isText(t) && (key.CanInt() || key.CanUint()) {
		assignNumber(c, key, name.String())
	} else {
		assign(c, key, name.String())
	}
	return key
}

// assignNumber bypasses the unmarshalers of a type that was written as a plain number.
func assignNumber(c *raw.Call, to reflect.Value, text string) {
	number := parseNumber(c, text)
	if nanoseconds, ok := number.(int64); ok && to.Type() == durationType {
		number = time.Duration(nanoseconds)
	}
	assign(c, to, number)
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
				f.set(c, to.FieldByIndex(f.index), named[f.name])
			})
		}
	case isMap && to.Kind() == reflect.Map:
		assignMap(c, to, from)
	default:
		return false
	}
	return true
}
