// SPDX-License-Identifier: Apache-2.0

// A write decodes what it encoded, and refuses a value that would not read back.

package meshsync

import (
	"database/sql/driver"
	"encoding"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"slices"
	"sync"
	"time"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

var plainCache sync.Map // From reflect.Type to bool.

// isPlain selects the types whose values always read back, and so need no check.
func isPlain(t reflect.Type) bool {
	plain, ok := plainCache.Load(t)
	if !ok {
		plain = findPlain(t, nil)
		plainCache.Store(t, plain)
	}
	return plain.(bool)
}

func findPlain(t reflect.Type, above []reflect.Type) bool {
	plain := func(inner reflect.Type) bool { return findPlain(inner, append(above, t)) }
	switch is, kind := traitsOf(t), t.Kind(); {
	case t == timeType, kind == reflect.Func, slices.Contains(above, t):
	case t == numberType, is.valuer, is.private, implements[json.Marshaler](t), is.text,
		implements[json.Unmarshaler](t), implements[encoding.TextUnmarshaler](t):
		return false
	case kind == reflect.Interface:
		return t.NumMethod() == 0
	case kind == reflect.Pointer:
		return t.Elem() != timeType && !isNilable(reflect.Zero(t.Elem())) && plain(t.Elem())
	case kind == reflect.Map:
		return t.Key() != timeType && plain(t.Key()) && plain(t.Elem())
	case kind == reflect.Slice, kind == reflect.Array:
		return plain(t.Elem())
	case kind == reflect.Struct:
		return !slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
			return isStored(f) && (f.Anonymous || f.Tag.Get("json") == "-" ||
				parseField(f, nil).fallback != "" || !plain(f.Type))
		})
	}
	return true
}

func isStored(f reflect.StructField) bool {
	tag := f.Tag.Get("meshsync")
	return (f.IsExported() || f.Anonymous && isRecord(pointee(f.Type))) && tag != "-" &&
		(tag != "" || f.Tag.Get("json") != "-")
}

// verify compares a value with the one that read assigns.
func verify(c *raw.Call, given reflect.Value, read func(to reflect.Value)) {
	if !c.OK() {
		return
	}
	back := reflect.New(given.Type()).Elem()
	if mismatch(c, probe(func() error { read(back); return nil })); !c.OK() {
		c.Message = "the value would not read back (" + c.Message + "); use a concrete type, " +
			"with an unmarshaler for each marshaler"
	}
	compare(c, given, back, 0)
}

func compare(c *raw.Call, given, back reflect.Value, depth int) {
	t, same := given.Type(), true
	remedy := "correct its marshalers, or use another type"
	switch is := traitsOf(t); {
	case tooDeep(c, depth), t == documentType:
	case isUnset(given):
		same, remedy = isUnset(back), "set it, or remove the field's default"
	case t == timeType:
		same = given.Interface().(time.Time).Equal(back.Interface().(time.Time))
		remedy = "set it, or remove the field's default"
	case t == numberType:
		same, remedy = sameDecimal(given.String(), back.String()), "use a string"
	case t.Kind() == reflect.Pointer, t.Kind() == reflect.Interface:
		same, remedy = given.IsNil() == back.IsNil(), "set it, or remove the field's default"
		if !given.IsNil() && t.Kind() == reflect.Interface {
			same = true // An interface holds the stored form, as with encoding/json.
		} else if back.IsNil() {
			remedy = "it points to a missing value, so make it nil"
		} else if same {
			compare(c, given.Elem(), back.Elem(), depth+1)
		}
	case is.valid != nil && isUnset(back):
		same, remedy = false, "its content would read as missing, so clear Valid, use a sql.Null, "+
			"or tag a new column `meshsync:\",json\"`"
	case isScalar(t):
		same = given.Equal(back) ||
			given.CanFloat() && math.IsNaN(given.Float()) && math.IsNaN(back.Float())
	case !given.CanInterface(): // An unexported embedded struct.
		compareFields(c, given, back, depth)
	case is.valuer && mayOmit(t) && !sameForSQL(c, given, back):
		same, remedy = false, "its Value method sees data that is not stored, so export that "+
			"data, or give the type a Scan method and tag its column `meshsync:\",bytes\"`"
	case is.text && implements[encoding.TextUnmarshaler](t), is.json:
		// A pair of marshalers defines what the type's value is.
	case is.private && reflect.DeepEqual(given.Interface(), back.Interface()):
	case is.private && needsMethods(given):
		a, b := reflect.ValueOf(ownValue(c, given)), reflect.ValueOf(ownValue(c, back))
		if same = a.Kind() == b.Kind(); same && a.IsValid() {
			compare(c, a, b, depth+1)
		}
	case t.Kind() == reflect.Struct:
		compareFields(c, given, back, depth)
		if implements[json.Marshaler](t) && !implements[json.Unmarshaler](t) &&
			!slices.ContainsFunc(reflect.VisibleFields(t), isStored) {
			same = reflect.DeepEqual(given.Interface(), back.Interface())
		}
	case !isList(given) && t.Kind() != reflect.Map:
	case given.Len() != back.Len():
		if same = false; given.Len() == 0 {
			remedy = "make it empty instead of nil, or remove the field's default"
		}
	case isList(given):
		for i := range given.Len() {
			compare(c, given.Index(i), back.Index(i), depth+1)
		}
	default:
		same = compareMaps(c, given, back, depth)
	}
	if !same {
		c.Failf(raw.E_TYPE, "the %v would read back as another value; %s", t, remedy)
	}
}

// mayOmit selects the types of which a comparison of the stored fields could miss a part.
func mayOmit(t reflect.Type) bool {
	is := traitsOf(t)
	return is.text || is.json || t.Kind() == reflect.Struct &&
		slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
			return !isStored(f) && f.Tag.Get("meshsync") != "-"
		})
}

// sameForSQL reports whether a database would keep the same data of two Valuers.
func sameForSQL(c *raw.Call, given, back reflect.Value) bool {
	if reflect.DeepEqual(given.Interface(), back.Interface()) {
		return true
	}
	a, errA := sqlValue(given)
	b, errB := sqlValue(back)
	if errA != nil || errB != nil {
		return errA != nil
	} else if at, ok := a.(time.Time); ok {
		other, ok := b.(time.Time)
		return ok && at.Equal(other)
	} else if reflect.DeepEqual(a, b) || sameDocument(a, b) {
		return true
	} else if !traitsOf(given.Type()).sql {
		return false
	}
	// Value may encrypt with a random nonce.
	x, y := reflect.New(given.Type()).Elem(), reflect.New(given.Type()).Elem()
	decodeOwn(c, x, a)
	decodeOwn(c, y, b)
	return reflect.DeepEqual(x.Interface(), y.Interface())
}

// sameDocument ignores the spacing and the escapes of JSON, which Marshal changes.
func sameDocument(a, b driver.Value) bool {
	x, errX := json.Marshal(json.RawMessage(fmt.Sprintf("%s", a)))
	y, errY := json.Marshal(json.RawMessage(fmt.Sprintf("%s", b)))
	return errX == nil && errY == nil && slices.Equal(x, y)
}

func compareFields(c *raw.Call, given, back reflect.Value, depth int) {
	for i := range given.NumField() {
		if f := given.Type().Field(i); isStored(f) {
			within(c, "field", f.Name, func() { compare(c, given.Field(i), back.Field(i), depth) })
		}
	}
}

func compareMaps(c *raw.Call, given, back reflect.Value, depth int) bool {
	keys := map[string]reflect.Value{}
	for key := range back.Seq() {
		keys[memberName(c, key)] = key
	}
	for key, item := range given.Seq2() {
		other, found := keys[memberName(c, key)]
		if !found || !back.MapIndex(other).IsValid() {
			return false
		}
		compare(c, key, other, depth+1)
		compare(c, item, back.MapIndex(other), depth+1)
	}
	return true
}

// memberName converts a map's key to text, as encoding/json does.
func memberName(c *raw.Call, key reflect.Value) string {
	switch {
	case key.Kind() == reflect.String:
		return key.String()
	case isText(key.Type()):
		return textOf(c, key)
	case key.CanInt():
		return fmt.Sprint(key.Int())
	case key.CanUint():
		return fmt.Sprint(key.Uint())
	}
	c.Failf(raw.E_TYPE, "%v cannot be the key of a map; use a string or an integer", key.Type())
	return ""
}

func sameDecimal(a, b string) bool {
	if a == b {
		return true
	}
	x, _ := new(big.Rat).SetString(a)
	y, _ := new(big.Rat).SetString(b)
	return x != nil && y != nil && x.Cmp(y) == 0
}
