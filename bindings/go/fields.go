// SPDX-License-Identifier: Apache-2.0

// The fields of the user's structs, with their tags and defaults.

package meshsync

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// A field has the tag `meshsync:"name,type,default=value"`, in which all parts are optional.
type field struct {
	name, column string
	index        []int
	goType       reflect.Type
	optional     bool    // It has a default.
	fallback     string  // The default, or empty for the zero value.
	hides        [][]int // The embedded fields with the same name.
	owners       [][]int // The embedded structs around it that may have unexported data.
}

func parseField(f reflect.StructField, outer []int) field {
	tag, fallback, optional := strings.Cut(f.Tag.Get("meshsync"), ",default=")
	if !optional {
		tag, optional = strings.CutSuffix(tag, ",default")
	}
	name, column, _ := strings.Cut(tag, ",")
	return field{name: cmp.Or(name, f.Name), column: column, index: slices.Concat(outer, f.Index),
		goType: f.Type, optional: optional, fallback: fallback}
}

// set assigns a stored value to the field, or its default if the value is missing.
func (f *field) set(c *raw.Call, to reflect.Value, value any) {
	document, _ := value.(json.RawMessage)
	if !f.optional || value != nil && !isNull(document) {
		assign(c, to, value)
	} else if f.fallback != "" {
		t := unwrapped(f.goType)
		if value = f.fallback; t.Kind() != reflect.String && t != durationType && !isText(t) &&
			json.Valid([]byte(f.fallback)) {
			value = json.RawMessage(f.fallback)
		}
		within(c, "default", f.fallback, func() { assign(c, to, value) })
	}
}

// checkHidden refuses to drop the data that the flattening of embedded structs leaves out.
func (f *field) checkHidden(c *raw.Call, record reflect.Value) {
	for _, index := range f.owners {
		if owner := record.FieldByIndex(index); needsMethods(owner) {
			c.Failf(raw.E_TYPE, "the embedded %v has unexported data; name the field", owner.Type())
		}
	}
	for _, index := range f.hides {
		if hidden, err := record.FieldByIndexErr(index); err == nil && !hidden.IsZero() {
			c.Failf(raw.E_TYPE, "the field %q of %v hides an embedded field that is set; "+
				"tag one of them with another name", f.name, record.Type())
		}
	}
}

func pointee(t reflect.Type) reflect.Type {
	for depth := 0; t.Kind() == reflect.Pointer && depth < depthMax; depth++ {
		t = t.Elem()
	}
	return t
}

// unwrapped returns T for *T and for types like sql.Null[T].
func unwrapped(t reflect.Type) reflect.Type {
	if t = pointee(t); t.Kind() == reflect.Struct && traitsOf(t).value != nil {
		return pointee(t.FieldByIndex(traitsOf(t).value).Type)
	}
	return t
}

func isRecord(t reflect.Type) bool {
	return t != nil && t.Kind() == reflect.Struct && !isText(t) && !traitsOf(t).opaque
}

func collectFields(c *raw.Call, t reflect.Type, outer []int) (fields []field) {
	for i := range t.NumField() {
		f := t.Field(i)
		tag, parsed := f.Tag.Get("meshsync"), parseField(f, outer)
		switch embeds := f.Anonymous && isRecord(f.Type); {
		case tag == "-", !embeds && !f.IsExported():
		case tag == "" && f.Tag.Get("json") == "-":
			// Storing it could replicate a secret, and omitting it could lose data.
			c.Failf(raw.E_TYPE, "the field %s of %v has `json:\"-\"`; add `meshsync:\"-\"` to "+
				"omit it, or a name such as `meshsync:%[1]q` to store and replicate it", f.Name, t)
		case embeds && (tag == "" || tag == ",default"):
			for _, inner := range collectFields(c, f.Type, parsed.index) {
				inner.optional = inner.optional || parsed.optional
				if f.IsExported() && traitsOf(f.Type).private {
					inner.owners = append(inner.owners, parsed.index)
				}
				fields = append(fields, inner)
			}
		case f.IsExported():
			fields = append(fields, parsed)
		default:
			c.Failf(raw.E_TYPE, "%v embeds the unexported %v with a tag; remove the tag", t, f.Type)
		}
	}
	return fields
}

var fieldCache sync.Map // From reflect.Type to []field.

// fieldsOf lets outer fields hide embedded ones. The caller must not change the result.
func fieldsOf(c *raw.Call, t reflect.Type) (fields []field) {
	if cached, ok := fieldCache.Load(t); ok {
		return cached.([]field)
	}
	all, names := collectFields(c, t, nil), map[string]bool{}
	for _, f := range all {
		visible := true
		for _, other := range all {
			if other.name == f.name && len(other.index) > len(f.index) {
				f.hides = append(f.hides, other.index)
			}
			visible = visible && (other.name != f.name || len(other.index) >= len(f.index))
		}
		if visible {
			names[f.name], fields = true, append(fields, f)
		}
	}
	for _, f := range reflect.VisibleFields(t) {
		if f.Anonymous && f.Type.Kind() == reflect.Pointer && !f.IsExported() &&
			f.Tag.Get("meshsync") != "-" {
			c.Failf(raw.E_TYPE, "%v embeds the unexported %v; embed it by value", t, f.Type)
		}
	}
	if len(fields) == 0 && t != reflect.TypeFor[struct{}]() || len(names) < len(fields) {
		c.Failf(raw.E_TYPE, "%v needs exported fields with distinct names", t)
	}
	if c.OK() {
		fieldCache.Store(t, fields)
	}
	return fields
}
