// SPDX-License-Identifier: Apache-2.0

// JSON follows the rules of rows and MessagePack. On its own, encoding/json would ignore this
// package's tags, write an opaque struct as {}, read null as 0, and truncate arrays.

package meshsync

import (
	"bytes"
	"encoding"
	"encoding/json"
	"reflect"
	"strconv"
	"time"
	"unicode/utf8"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

func implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

// isJSONLeaf selects the types that are left to encoding/json: scalars, and those with methods.
func isJSONLeaf(t reflect.Type) bool {
	switch {
	case implements[encoding.TextMarshaler](t):
		return isText(t)
	case implements[json.Marshaler](t), implements[json.Unmarshaler](t):
		return true
	case t.Kind() == reflect.Struct:
		return t.NumField() == 0
	case t.Kind() == reflect.Slice:
		return t.Elem() == reflect.TypeFor[byte]()
	}
	return t.Kind() != reflect.Array && t.Kind() != reflect.Map
}

// forJSON rebuilds a value from maps, slices and pointers to leaves.
func forJSON(c *raw.Call, v reflect.Value, depth int) any {
	switch {
	case isNil(v), tooDeep(c, depth), v.Type() == numberType && isUnset(v):
		return nil
	case v.Kind() == reflect.Interface:
		return forJSON(c, v.Elem(), depth)
	case v.Kind() == reflect.Pointer:
		return forJSON(c, v.Elem(), depth+1)
	case v.Type() == timeType:
		at := v.Interface().(time.Time)
		if _, offset := at.Zone(); offset%60 != 0 { // RFC 3339 would drop the offset's seconds.
			return at.UTC()
		}
		return at
	case isJSONLeaf(v.Type()):
		if checkUTF8(c, v); !implements[json.Marshaler](v.Type()) {
			checkConcealed(c, v)
		} else if hasRandomValue(v) &&
			!isRandomized(func() (any, error) { return json.Marshal(pointerTo(v)) }) {
			refuseConcealed(c, v, useColumn)
		} else {
			noteSkippedValuer(c, v, useColumn)
		}
		return pointerTo(v)
	case needsMethods(v) && !traitsOf(v.Type()).time:
		return forJSON(c, reflect.ValueOf(ownValue(c, v)), depth+1)
	case hasJSONTags(v.Type()):
		checkConcealed(c, v)
		return taggedForJSON(c, v, depth)
	case v.Kind() == reflect.Struct:
		checkConcealed(c, v)
		return forJSON(c, reflect.ValueOf(simplifyContainer(c, v)), depth)
	case isList(v):
		checkConcealed(c, v)
		items := make([]any, v.Len())
		for i := range items {
			items[i] = forJSON(c, v.Index(i), depth+1)
		}
		return items
	}
	checkConcealed(c, v)
	members := reflect.MakeMap(reflect.MapOf(v.Type().Key(), reflect.TypeFor[any]()))
	for key, item := range v.Seq2() {
		checkUTF8(c, key)
		checkConcealedKey(c, key)
		member := forJSON(c, item, depth+1)
		members.SetMapIndex(key, reflect.ValueOf(&member).Elem())
	}
	return members.Interface()
}

func checkUTF8(c *raw.Call, v reflect.Value) {
	if v.Kind() == reflect.String && !utf8.ValidString(v.String()) && !isText(v.Type()) {
		c.Failf(raw.E_TYPE, "a string in JSON must be UTF-8; use a []byte")
	}
}

func jsonCell(c *raw.Call, value any) raw.Cell {
	text, err := json.Marshal(forJSON(c, reflect.ValueOf(value), 0))
	mismatch(c, err)
	if document, ok := value.(json.RawMessage); ok && document != nil {
		text = document // Marshal changes its spacing and its escapes.
	}
	return raw.Cell{Type: raw.Type{Kind: raw.KIND_JSON}, Bytes: raw.Copy(c, text)}
}

func isNull(document []byte) bool { return string(bytes.TrimSpace(document)) == "null" }

func isObject(document []byte) bool {
	return bytes.HasPrefix(bytes.TrimSpace(document), []byte("{"))
}

// roundsInteger reports whether a float lacks digits of the integer from which it was read.
func roundsInteger(v reflect.Value, number []byte) bool {
	differs := func(precision int) bool {
		return strconv.FormatFloat(v.Float(), 'f', precision, v.Type().Bits()) != string(number)
	}
	return v.CanFloat() && !bytes.ContainsAny(number, `.eE"`) && differs(0) && differs(-1)
}

// roundsFloat32 accepts a float32's exact value, and its shortest decimal, which JSON writers use.
func roundsFloat32(v reflect.Value, number []byte) bool {
	if v.Kind() != reflect.Float32 {
		return false
	}
	given, _ := strconv.ParseFloat(string(number), 64)
	shortest, _ := strconv.ParseFloat(strconv.FormatFloat(v.Float(), 'g', -1, 32), 64)
	return given != v.Float() && given != shortest
}

// assignJSON decodes the outer level of a document, and passes its parts to assign.
func assignJSON(c *raw.Call, to reflect.Value, document json.RawMessage) {
	document = bytes.TrimSpace(document)
	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.UseNumber() // A float64 would round large integers.
	switch t := to.Type(); {
	case traitsOf(t).private && !isJSONLeaf(t) && !isObject(document):
		own := reflect.New(ownType(t)).Elem()
		if assign(c, own, document); c.OK() {
			decodeOwn(c, to, simplify(c, own.Interface()))
		}
	case implements[json.Unmarshaler](t) && isJSONLeaf(t), bytes.HasPrefix(document, []byte{'"'}):
		acceptZero(c, to, document, decoder.Decode(to.Addr().Interface()))
	case isScalar(t) && !isText(t) && implements[encoding.TextUnmarshaler](t):
		assignNumber(c, to, string(document))
	case isJSONLeaf(t) && !isList(to) && t.Kind() != reflect.Map && !hasJSONTags(t):
		mismatch(c, decoder.Decode(to.Addr().Interface()))
		if c.OK() && roundsInteger(to, document) {
			c.Failf(raw.E_TYPE, "the integer would be rounded in %v; use an integer type", t)
		} else if c.OK() && roundsFloat32(to, document) {
			refuseRounding(c, to)
		}
	case isList(to):
		var items []json.RawMessage
		mismatch(c, decoder.Decode(&items))
		if !assignContainer(c, to, reflect.ValueOf(items)) {
			c.Failf(raw.E_TYPE, "%d items do not fit in %v", len(items), t)
		}
	case t.Kind() == reflect.Struct:
		var members map[string]json.RawMessage
		mismatch(c, decoder.Decode(&members))
		if hasJSONTags(t) {
			assignTagged(c, to, members)
		} else {
			assign(c, to, simplify(c, members))
		}
	default:
		members := reflect.New(reflect.MapOf(t.Key(), reflect.TypeOf(document)))
		mismatch(c, decoder.Decode(members.Interface()))
		assignMap(c, to, members.Elem())
	}
}
