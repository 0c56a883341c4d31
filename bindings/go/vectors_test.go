// SPDX-License-Identifier: Apache-2.0

// Runs bindings/vectors.json, the conformance cases that all bindings share.

package meshsync

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"
)

func cases(name string) []any {
	var vectors object
	check(json.Unmarshal(must(os.ReadFile("../vectors.json")), &vectors))
	return vectors[name].([]any)
}

func each(from any) []any {
	items, _ := from.([]any)
	return items
}

func member(from any, name string) any { return from.(object)[name] }

func unhex(text any) []byte { return must(hex.DecodeString(text.(string))) }

func part(from any) string {
	if text, ok := from.(string); ok || from == nil {
		return text
	}
	return string(typed(from).([]byte))
}

func parts(from any) (path []string) {
	for _, one := range each(from) {
		path = append(path, part(one))
	}
	return path
}

func typed(from any) any {
	named, _ := from.(object)
	for kind, v := range named {
		switch kind {
		case "nil":
		case "bool", "string":
			return v
		case "int":
			return must(strconv.ParseInt(v.(string), 10, 64))
		case "float":
			return must(strconv.ParseFloat(fmt.Sprint(v), 64))
		case "bytes":
			return unhex(v)
		case "zeros":
			return make([]byte, int(v.(float64)))
		case "msgpack":
			return Msgpack(unhex(v))
		case "time":
			return must(time.Parse(time.RFC3339, v.(string))).UTC()
		case "array":
			shape := must(As[[]uint64](member(v, "shape"), nil))
			return Array{part(member(v, "kind")), shape, unhex(member(v, "bytes"))}
		case "list":
			items := []any{}
			for _, item := range each(v) {
				items = append(items, typed(item))
			}
			return items
		case "map":
			fields := object{}
			for _, pair := range each(v) {
				fields[part(each(pair)[0])] = typed(each(pair)[1])
			}
			return fields
		default:
			panic(kind)
		}
	}
	return nil
}

func apply(tx *Tx, op object) error {
	at := parts(op["at"])
	target, key := tx.Collection(at[0]).At(at[1:len(at)-1]...), at[len(at)-1]
	switch op["do"] {
	case "put":
		return target.PutIf(key, typed(op["value"]),
			map[any]Condition{"absent": Absent()}[op["if"]])
	case "delete":
		return target.Delete(key)
	case "add":
		return target.Add(key, typed(object{"int": op["number"]}).(int64))
	case "set_add":
		return target.AddElement(key, part(op["element"]))
	case "set_remove":
		return target.RemoveElement(key, part(op["element"]))
	}
	panic(op)
}

// leaf is a text, which tells -0.0 from 0.0.
func leaf(path []string, value any) string { return fmt.Sprintf("%q %T %[2]x", path, value) }

func leaves(root *Collection, below ...string) (found []string) {
	for _, item := range collect(root.At(below...).All()) {
		if path := append(below, item.Key); item.Value == (Nested{}) {
			found = append(found, leaves(root, path...)...)
		} else {
			found = append(found, leaf(path, item.Value))
		}
	}
	return found
}

func TestScenarios(t *testing.T) {
	codes := map[any]error{"MESHSYNC_E_TYPE": ErrType, "MESHSYNC_E_CONFLICT": ErrConflict,
		"MESHSYNC_E_LIMIT": ErrLimit}
	for _, scenario := range cases("stories") {
		space := lab(newNode(t))
		for _, step := range each(member(scenario, "steps")) {
			_, err := space.Update(ctx, func(tx *Tx) (err error) {
				for _, op := range each(member(step, "txn")) {
					err = cmp.Or(err, apply(tx, op.(object)))
				}
				return err
			})
			fails(t, err, codes[member(step, "error")])
			equal(t, err == nil, member(step, "error") == nil)
		}
		tx := must(space.Begin(ctx, false))
		for name := range types {
			var want []string
			for _, one := range each(member(member(scenario, "state"), name)) {
				want = append(want, leaf(parts(member(one, "at")), typed(member(one, "value"))))
			}
			equal(t, leaves(tx.Collection(name)), want)
		}
		for _, one := range each(member(scenario, "scans")) {
			s, found := one.(object), []string(nil)
			keys := Range{part(s["prefix"]), part(s["from"]), part(s["until"]),
				s["descending"] == true}
			for item, err := range tx.Collection(part(s["in"])).Scan(keys) {
				if found = append(found, must(item, err).Key); s["limit"] == float64(len(found)) {
					break
				}
			}
			equal(t, found, parts(s["keys"]))
		}
	}
}

func TestPackedAndRefused(t *testing.T) {
	space := lab(newNode(t))
	for _, one := range cases("packed") {
		value, packed := typed(member(one, "value")), Msgpack(unhex(member(one, "msgpack")))
		equal(t, must(As[any](packed, nil)), value)
		must(put(space, "a", value))
		equal(t, must(As[any](get(space, "a"))), value)
		must(put(space, "a", []any{value})) // A bare array has its own type of value.
		equal(t, must(get(space, "a")), append(Msgpack{0x91}, packed...))
	}
	for _, one := range cases("refused") {
		fails(t, errOf(put(space, "a", Msgpack(unhex(one)))), ErrInvalid)
	}
}

func TestRows(t *testing.T) {
	type row struct {
		X    *float64   `meshsync:"x,f4"`
		N    *int       `meshsync:"n"`
		Name *string    `meshsync:"name"`
		Late *bool      `meshsync:"late"`
		At   *time.Time `meshsync:"at,time"`
		Raw  []byte     `meshsync:"raw"`
	}
	for _, one := range cases("rows") {
		cells, columns := object{}, each(member(one, "columns"))
		for i, cell := range each(member(one, "row")) {
			cells[parts(columns[i])[0]] = typed(cell)
		}
		want, space, old := must(As[row](cells, nil)), lab(newNode(t)), lab(newNode(t))
		table := func(tx *Tx) *Table[string, row] {
			return must(OpenTable[string, row](tx, "notes"))
		}
		check(EnsureTable[string, row](space, "notes", nil))
		must(space.Update(ctx, func(tx *Tx) error { return table(tx).Put("a", want) }))
		if want.X != nil {
			*want.X = float64(float32(*want.X)) // The column rounds it.
		}
		must(put(space, "b", Msgpack(unhex(member(one, "msgpack")))))
		equal(t, must(get(space, "a")), must(get(space, "b")))

		check(old.EnsureCollection("meshsync.schemas", Registers))
		must(old.Update(ctx, func(tx *Tx) error {
			return tx.Collection("meshsync.schemas").Put("notes", object{"columns": columns})
		}))
		must(put(old, "b", Msgpack(unhex(member(one, "0.2")))))
		for _, s := range []*Space{space, old} {
			equal(t, must(table(must(s.Begin(ctx, false))).Get("b")), want)
		}
	}
}

// FuzzMsgpack checks that bytes either fail to decode, or survive a round trip through the library.
func FuzzMsgpack(f *testing.F) {
	for _, one := range cases("packed") {
		packed := unhex(member(one, "msgpack"))
		for size := range packed {
			f.Add(packed[:size+1])
		}
	}
	f.Add(bytes.Repeat([]byte{0x91}, 1000))
	f.Add(unhex("ddffffffff"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if value, err := As[any](Msgpack(data), nil); err == nil {
			if again, err := As[any](storable(value)); !errors.Is(err, ErrInvalid) { // Not UTF-8.
				equal(t, fmt.Sprint(must(again, err)), fmt.Sprint(value))
			}
		}
	})
}
