// SPDX-License-Identifier: Apache-2.0

// In JSON, a struct's json tags name and omit its fields. Their values follow this package's rules.

package meshsync

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

type jsonField struct {
	field
	omitEmpty, omitZero, quoted bool
}

func hasJSONTags(t reflect.Type) bool {
	tagged := func(f reflect.StructField) bool { return f.Tag.Get("json") != "" }
	return t.Kind() == reflect.Struct && slices.ContainsFunc(reflect.VisibleFields(t), tagged)
}

func collectJSONFields(t reflect.Type, outer []int, above []reflect.Type) (fields []jsonField) {
	if slices.Contains(above, t) {
		return nil
	}
	for i := range t.NumField() {
		f := t.Field(i)
		tag, base := cmp.Or(f.Tag.Get("json"), f.Tag.Get("meshsync")), f.Type
		parts, index := strings.Split(tag, ","), slices.Concat(outer, f.Index)
		has := func(option string) bool { return slices.Contains(parts[1:], option) }
		if base.Kind() == reflect.Pointer {
			base = base.Elem()
		}
		if f.Tag.Get("meshsync") == "-" {
			continue // It may be a secret, which a json tag must not bring back.
		}
		if embeds := f.Anonymous && isRecord(base); embeds && parts[0] == "" {
			for _, inner := range collectJSONFields(base, index, append(above, t)) {
				inner.optional = inner.optional || parseField(f, nil).optional
				fields = append(fields, inner)
			}
		} else if (embeds || f.IsExported()) && tag != "-" {
			scalar := isScalar(base) && !isText(base) && !implements[json.Marshaler](base)
			parsed := parseField(f, outer)
			parsed.name = cmp.Or(parts[0], f.Name)
			omits := parsed.fallback == "" // An omitted zero would read as the default.
			fields = append(fields, jsonField{parsed, has("omitempty") && omits,
				has("omitzero") && omits, has("string") && scalar})
		}
	}
	return fields
}

// jsonFields lets outer fields hide embedded ones. Unlike encoding/json, it refuses a tie.
func jsonFields(c *raw.Call, t reflect.Type) (fields []jsonField) {
	all, depths := collectJSONFields(t, nil, nil), map[string]int{}
	slices.SortStableFunc(all, func(a, b jsonField) int { return len(a.index) - len(b.index) })
	for _, f := range all {
		if depths[f.name] == len(f.index) || !t.FieldByIndex(f.index).IsExported() {
			c.Failf(raw.E_TYPE, "%v needs exactly one exported field named %q", t, f.name)
		} else if depths[f.name] == 0 {
			depths[f.name], fields = len(f.index), append(fields, f)
		} else {
			at := slices.IndexFunc(fields, func(o jsonField) bool { return o.name == f.name })
			fields[at].hides = append(fields[at].hides, f.index)
		}
	}
	return fields
}

func isEmpty(v reflect.Value) bool {
	if isList(v) || v.Kind() == reflect.Map {
		return v.Len() == 0
	}
	return v.Kind() != reflect.Struct && v.IsZero()
}

func isZero(v reflect.Value) bool {
	for _, receiver := range []any{v.Interface(), pointerTo(v)} {
		if own, ok := receiver.(interface{ IsZero() bool }); ok {
			return isNil(reflect.ValueOf(receiver)) || own.IsZero()
		}
	}
	return v.IsZero()
}

func taggedForJSON(c *raw.Call, v reflect.Value, depth int) map[string]any {
	members := map[string]any{}
	for _, f := range jsonFields(c, v.Type()) {
		f.checkHidden(c, v)
		item, err := v.FieldByIndexErr(f.index) // It fails below a nil embedded pointer.
		if err != nil || f.omitEmpty && isEmpty(item) || f.omitZero && isZero(item) {
			continue
		}
		if members[f.name] = forJSON(c, item, depth+1); f.quoted && members[f.name] != nil {
			text, err := json.Marshal(members[f.name])
			mismatch(c, err)
			members[f.name] = string(text)
		}
	}
	return members
}

// assign allocates the embedded pointers on the way to the field.
func (f jsonField) assign(c *raw.Call, to reflect.Value, member json.RawMessage) {
	for _, i := range f.index {
		if isNil(to) {
			if !to.CanSet() {
				c.Failf(raw.E_TYPE, "%v is unexported; embed it by value", to.Type())
				return
			}
			to.Set(reflect.New(to.Type().Elem()))
		}
		to = reflect.Indirect(to).Field(i)
	}
	if f.quoted && !isNull(member) {
		var text string
		mismatch(c, json.Unmarshal(member, &text))
		mismatch(c, json.Unmarshal([]byte(text), &member))
	}
	f.set(c, to, member)
}

func assignTagged(c *raw.Call, to reflect.Value, members map[string]json.RawMessage) {
	fields, unused := jsonFields(c, to.Type()), maps.Clone(members)
	for _, f := range fields {
		delete(unused, f.name)
	}
	others := slices.Sorted(maps.Keys(unused))
	var absent []jsonField
	for _, f := range fields {
		member := members[f.name]
		for _, name := range others {
			if member == nil && strings.EqualFold(name, f.name) {
				member = members[name]
			}
		}
		if member == nil {
			absent = append(absent, f)
		} else {
			within(c, "field", f.name, func() { f.assign(c, to, member) })
		}
	}
	for _, f := range absent {
		if item, err := to.FieldByIndexErr(f.index); err == nil && !f.omitEmpty && !f.omitZero {
			within(c, "field", f.name, func() { f.set(c, item, nil) })
		}
	}
}
