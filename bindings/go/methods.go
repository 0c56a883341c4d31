// SPDX-License-Identifier: Apache-2.0

// Types that encode themselves, through the interfaces of database/sql, encoding and encoding/json.

package meshsync

import (
	"bytes"
	"database/sql/driver"
	"encoding"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

var (
	timeType     = reflect.TypeFor[time.Time]()
	durationType = reflect.TypeFor[time.Duration]()
	bytesType    = reflect.TypeFor[[]byte]()
	numberType   = reflect.TypeFor[json.Number]()
	documentType = reflect.TypeFor[json.RawMessage]()
)

type sqlCodec interface {
	driver.Valuer
	Scan(any) error
}

type jsonCodec interface {
	json.Marshaler
	json.Unmarshaler
}

type binaryCodec interface {
	encoding.BinaryMarshaler
	encoding.BinaryUnmarshaler
}

// owns excludes a struct that may only inherit the methods, which would drop its other fields.
func owns[I any](t reflect.Type) bool {
	if !implements[I](t) {
		return false
	}
	return t.Kind() != reflect.Struct || t.NumField() == 1 ||
		!slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
			return f.Anonymous && (f.Type.Implements(reflect.TypeFor[I]()) || owns[I](f.Type))
		})
}

// The traits of a type decide how it is stored.
type traits struct {
	text, sql, json, binary bool
	valuer                  bool  // It has Value, with or without Scan.
	time                    bool  // It is time.Time, or is defined as one without MarshalText.
	private                 bool  // It is a struct with unexported fields and a way to encode them.
	opaque                  bool  // It is private, and has no exported fields.
	value, valid            []int // The fields of a type like sql.NullString.
}

var traitsCache sync.Map // From reflect.Type to *traits.

func traitsOf(t reflect.Type) *traits {
	if cached, ok := traitsCache.Load(t); ok {
		return cached.(*traits)
	}
	is := &traits{text: owns[encoding.TextMarshaler](t), sql: owns[sqlCodec](t),
		json: owns[jsonCodec](t), binary: owns[binaryCodec](t), valuer: owns[driver.Valuer](t)}
	if t.Kind() == reflect.Struct {
		var exported []reflect.StructField
		var hidden, indirect bool
		for _, f := range reflect.VisibleFields(t) {
			indirect = indirect || f.Anonymous && f.Type.Kind() == reflect.Pointer
			if f.Anonymous && f.Type.Kind() == reflect.Struct && !isText(f.Type) {
				continue
			} else if f.IsExported() {
				exported = append(exported, f)
			} else {
				hidden = true
			}
		}
		is.time = t == timeType || !is.text && t.ConvertibleTo(timeType)
		is.private = hidden && (is.sql || is.json || is.binary || is.time)
		is.opaque = is.private && len(exported) == 0
		if is.sql && !hidden && !indirect && len(exported) == 2 && exported[1].Name == "Valid" &&
			exported[1].Type.Kind() == reflect.Bool {
			is.value, is.valid = exported[0].Index, exported[1].Index
		}
	}
	traitsCache.Store(t, is)
	return is
}

func isText(t reflect.Type) bool { return traitsOf(t).text }

// isUnset reports whether a value that cannot be nil stands for a missing one.
func isUnset(v reflect.Value) bool {
	if v.Kind() != reflect.Struct {
		return v.Type() == numberType && v.Len() == 0
	}
	valid := traitsOf(v.Type()).valid
	return valid != nil && !v.FieldByIndex(valid).Bool()
}

// probe calls a user's method with a value that its author may not expect, such as a zero receiver.
func probe(fn func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("its method panicked: %v", cause)
		}
	}()
	return fn()
}

// encodeOwn encodes a value with its methods other than MarshalText.
func encodeOwn(v reflect.Value) (value any, err error) {
	err = probe(func() error {
		switch is, own := traitsOf(v.Type()), pointerTo(v); {
		case is.time:
			value = v.Convert(timeType).Interface()
		case is.sql:
			if value, err = own.(sqlCodec).Value(); err == nil {
				value, err = driver.DefaultParameterConverter.ConvertValue(value)
			}
		case is.json:
			var text []byte
			text, err = json.Marshal(own)
			value = string(text)
		default:
			var data []byte
			data, err = own.(binaryCodec).MarshalBinary()
			value = append([]byte{}, data...)
		}
		return err
	})
	return value, err
}

func ownValue(c *raw.Call, v reflect.Value) any {
	value, err := encodeOwn(v)
	mismatch(c, err)
	return value
}

func sqlValue(v reflect.Value) (value driver.Value, err error) {
	err = probe(func() error {
		value, err = pointerTo(v).(driver.Valuer).Value()
		return err
	})
	return value, err
}

func reveals(stored, given []byte) bool {
	stored = bytes.ToLower(stored)
	return bytes.Contains(stored, bytes.ToLower(bytes.TrimSpace(given))) ||
		bytes.Contains(stored, hex.AppendEncode(nil, given))
}

// concealsFields reports whether a struct's Value has room for its texts, but shows none of them.
func concealsFields(v reflect.Value) bool {
	if is := traitsOf(v.Type()); !is.valuer || is.text || needsMethods(v) {
		return false
	}
	value, _ := sqlValue(v)
	own := reflect.ValueOf(value)
	if !own.IsValid() || !own.CanConvert(bytesType) {
		return false
	}
	stored, size := own.Convert(bytesType).Bytes(), 0
	for i := range v.NumField() {
		if f := v.Field(i); isStored(v.Type().Field(i)) && f.CanConvert(bytesType) && f.Len() > 0 {
			if size += f.Len(); reveals(stored, f.Convert(bytesType).Bytes()) {
				return false
			}
		}
	}
	return size > 0 && len(stored) >= size && !json.Valid(stored)
}

// isRandomized reports whether an encoding differs between two calls, as one with a nonce does.
// It ignores the order of the bytes, which may follow that of a map.
func isRandomized(encode func() (any, error)) bool {
	var counts [2][256]int
	for i := range counts {
		value, _ := encode()
		own := reflect.ValueOf(value)
		if !own.IsValid() || !own.CanConvert(bytesType) {
			return false
		}
		for _, b := range own.Convert(bytesType).Bytes() {
			counts[i][b]++
		}
	}
	return counts[0] != counts[1]
}

func hasRandomValue(v reflect.Value) bool {
	return traitsOf(v.Type()).valuer && isRandomized(func() (any, error) { return sqlValue(v) })
}

// isConcealed reports whether simplify would expose content that a Value method hides, as
// encryption does. Calling Value instead would pass the rows of release 0.4 to Scan.
func isConcealed(c *raw.Call, v reflect.Value) bool {
	if isNil(v) || v.Kind() != reflect.Struct && v.Type().PkgPath() == "" {
		return false
	}
	switch is := traitsOf(v.Type()); {
	case !is.valuer:
		return false
	case is.text:
		return hasRandomValue(v) && !isRandomized(func() (any, error) { return textOf(c, v), nil })
	case v.Kind() == reflect.Struct:
		return concealsFields(v) || !needsMethods(v) && hasRandomValue(v)
	case !v.CanConvert(bytesType):
		return hasRandomValue(v)
	case v.Len() == 0:
		return false
	}
	value, err := sqlValue(v)
	mismatch(c, err)
	own := reflect.ValueOf(value)
	return own.IsValid() && own.CanConvert(bytesType) &&
		(!reveals(own.Convert(bytesType).Bytes(), v.Convert(bytesType).Bytes()) || hasRandomValue(v))
}

func refuseConcealed(c *raw.Call, v reflect.Value, remedy string) {
	c.Failf(raw.E_TYPE, "%v would be stored without its Value method, which may encrypt it; %s, "+
		"or use a type without the method", v.Type(), remedy)
}

const (
	useColumn = "give it a column tagged `meshsync:\",bytes\"`"
	useHash   = "use a keyed hash of it as the key"
)

func checkConcealed(c *raw.Call, v reflect.Value) {
	const useStruct = "make it a struct with only unexported fields and no marshaler"
	if !isConcealed(c, v) {
		noteSimplified(c, v, useColumn)
	} else if v.Kind() == reflect.Slice && v.CanConvert(bytesType) {
		refuseConcealed(c, v, useStruct)
	} else {
		refuseConcealed(c, v, useColumn+", "+useStruct)
	}
}

func checkConcealedKey(c *raw.Call, v reflect.Value) {
	if isConcealed(c, v) {
		refuseConcealed(c, v, useHash)
	}
	noteSimplified(c, v, useHash)
}

// ownType is the type to which a type's methods encode its zero value, or else any.
func ownType(t reflect.Type) reflect.Type {
	if sample, _ := encodeOwn(reflect.Zero(t)); sample != nil {
		return reflect.TypeOf(sample)
	}
	return reflect.TypeFor[any]()
}

// needsMethods reports whether a struct's methods encode more than its exported fields hold.
func needsMethods(v reflect.Value) bool {
	if is := traitsOf(v.Type()); is.opaque || !is.private {
		return is.opaque
	}
	public := reflect.New(v.Type()).Elem()
	copyExported(public, v)
	whole, _ := encodeOwn(v)
	rest, _ := encodeOwn(public)
	return !reflect.DeepEqual(whole, rest)
}

func copyExported(to, from reflect.Value) {
	for i := range to.NumField() {
		if f := to.Type().Field(i); f.Anonymous && isRecord(f.Type) {
			copyExported(to.Field(i), from.Field(i))
		} else if f.IsExported() {
			to.Field(i).Set(from.Field(i))
		}
	}
}

// decodeOwn is the reverse of encodeOwn.
func decodeOwn(c *raw.Call, to reflect.Value, value any) {
	text, isString := value.(string)
	data, isBytes := value.([]byte)
	switch is, own := traitsOf(to.Type()), to.Addr().Interface(); {
	case is.time && reflect.TypeOf(value) == timeType:
		to.Set(reflect.ValueOf(value).Convert(to.Type()))
	case is.sql:
		err := probe(func() error { return own.(sqlCodec).Scan(value) })
		if err != nil && isString { // Some drivers deliver text as bytes, and scanners rely on it.
			err = probe(func() error { return own.(sqlCodec).Scan([]byte(text)) })
		} else if err != nil && isBytes {
			err = probe(func() error { return own.(sqlCodec).Scan(string(data)) })
		}
		mismatch(c, err)
	case is.json && isString:
		mismatch(c, json.Unmarshal([]byte(text), own))
	case is.binary && isBytes && !is.text:
		mismatch(c, own.(binaryCodec).UnmarshalBinary(data))
	default:
		c.Failf(raw.E_TYPE, "the stored %T does not fit in %v", value, to.Type())
	}
}

// acceptZero forgives a parser that rejects what its own type's zero value is stored as.
func acceptZero(c *raw.Call, to reflect.Value, stored any, err error) {
	if err == nil {
		return
	}
	var zero any
	to.SetZero()
	failed := probe(func() error {
		return unlocked(func(c *raw.Call) {
			if _, isJSON := stored.(json.RawMessage); isJSON {
				zero = json.RawMessage(jsonCell(c, to.Interface()).Bytes.Clone())
			} else if isText(to.Type()) {
				zero = textOf(c, to)
			} else {
				zero = simplify(c, to.Interface())
			}
		})
	})
	if failed != nil || !reflect.DeepEqual(zero, stored) {
		mismatch(c, err)
	}
}

func textOf(c *raw.Call, v reflect.Value) string {
	text, err := pointerTo(v).(encoding.TextMarshaler).MarshalText()
	mismatch(c, err)
	return string(text)
}

// assignMissing accepts a missing value, or JSON's null, only for a type that can also write one.
func assignMissing(c *raw.Call, to reflect.Value, isJSON bool) {
	is, own := traitsOf(to.Type()), to.Addr().Interface()
	fits := isNilable(to) || is.time || isUnset(to)
	if !fits && implements[json.Marshaler](to.Type()) {
		_ = probe(func() error {
			if isJSON && json.Unmarshal([]byte("null"), own) != nil {
				to.SetZero()
			}
			text, err := json.Marshal(own)
			fits = isNull(text)
			return err
		})
	}
	if !fits && is.sql {
		if probe(func() error { return own.(sqlCodec).Scan(nil) }) != nil {
			to.SetZero()
		}
		value, err := encodeOwn(to)
		fits = value == nil && err == nil
	}
	if !fits {
		c.Failf(raw.E_TYPE, "the value is missing; read it into a *%v, or tag the field "+
			"`meshsync:\",default\"` or `meshsync:\",default=VALUE\"`", to.Type())
	}
}
