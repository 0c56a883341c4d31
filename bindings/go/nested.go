// SPDX-License-Identifier: Apache-2.0

// The cells of struct and map columns.

package meshsync

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"unsafe"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

func hasMembers(kind int32) bool { return kind == raw.KIND_STRUCT || kind == raw.KIND_MAP }

func membersOf(c *raw.Call, column raw.Type) []raw.Column {
	var first *raw.Column
	count := c.TypeMembers(&column, &first)
	return unsafe.Slice(first, count)
}

// memberTypes returns the types of a struct's members by their names.
func memberTypes(c *raw.Call, column raw.Type) map[string]raw.Type {
	types := map[string]raw.Type{}
	for _, member := range membersOf(c, column) {
		types[raw.GoString(member.Name)] = member.Type
	}
	return types
}

func cellOfItems(column raw.Type, items []raw.Cell) raw.Cell {
	return raw.Cell{Type: column, Items: unsafe.SliceData(items), ItemsCount: len(items)}
}

// structCell has all members, in the column's order.
func structCell(c *raw.Call, value any, column raw.Type, depth int) raw.Cell {
	named, ok := simplifyValue(c, value).(map[string]any)
	if !ok {
		c.Failf(raw.E_TYPE, "%T does not fit a struct; use a struct or a map with string keys", value)
	}
	members, rest := membersOf(c, column), maps.Clone(named)
	items := raw.Make[raw.Cell](c, len(members))
	var lacking []string
	for i, member := range members {
		name := raw.GoString(member.Name)
		if _, has := named[name]; !has && follow(c, value).Kind() == reflect.Struct {
			lacking = append(lacking, name)
		}
		within(c, "field", name, func() { items[i] = rawCell(c, named[name], member.Type, depth+1) })
		items[i].Name = member.Name
		delete(rest, name)
	}
	for name := range rest {
		c.Failf(raw.E_TYPE, "the column has no member %q; tag the field with the member's name", name)
	}
	if lacking != nil {
		c.Failf(raw.E_TYPE, "%T lacks the member %q, which the write would clear; "+
			"add the field, or use a map", value, lacking[0])
	}
	return cellOfItems(column, items)
}

// pairsOf takes a map, or a slice of pairs. It sorts a map, so that equal maps give equal cells.
func pairsOf(c *raw.Call, given reflect.Value) (pairs [][]any) {
	const expected = "%v does not fit a map; use a map, or a slice of pairs"
	checkConcealed(c, given)
	switch {
	case given.Kind() == reflect.Map:
		for key, item := range given.Seq2() {
			checkConcealedKey(c, key)
			pairs = append(pairs, []any{key.Interface(), item.Interface(), fmt.Sprint(key)})
		}
		slices.SortFunc(pairs, func(a, b []any) int { return cmp.Compare(a[2].(string), b[2].(string)) })
	case isList(given):
		for _, item := range itemsOf(given) {
			if pair := follow(c, item); isList(pair) && pair.Len() == 2 {
				pairs = append(pairs, itemsOf(pair))
			} else {
				c.Failf(raw.E_TYPE, expected, given.Type())
			}
		}
	default:
		c.Failf(raw.E_TYPE, expected, given.Type())
	}
	return pairs
}

func mapCell(c *raw.Call, given reflect.Value, column raw.Type, depth int) raw.Cell {
	members, pairs := membersOf(c, column), pairsOf(c, given)
	items := raw.Make[raw.Cell](c, 2*len(pairs))
	for i := range items {
		items[i] = rawCell(c, pairs[i/2][i%2], members[i%2].Type, depth+1)
	}
	return cellOfItems(column, items)
}

// copyMap returns pairs unless the keys are strings, because Go cannot hash every key.
func copyMap(c *raw.Call, cell *raw.Cell) any {
	items := copyCells(c, unsafe.Slice(cell.Items, cell.ItemsCount))
	named, pairs := map[string]any{}, []any{}
	for pair := range slices.Chunk(items, 2) {
		pairs = append(pairs, pair)
		if name, ok := pair[0].(string); ok {
			named[name] = pair[1]
		}
	}
	if membersOf(c, cell.Type)[0].Type == (raw.Type{Kind: raw.KIND_STR}) {
		return named
	}
	return pairs
}

// fromMap is fromColumn for a map column.
func fromMap(c *raw.Call, value any, column raw.Type, t reflect.Type) any {
	if t.Kind() != reflect.Map && !isList(reflect.Zero(t)) {
		return value
	}
	members, pairs := membersOf(c, column), pairsOf(c, reflect.ValueOf(value))
	if t.Kind() != reflect.Map {
		for i := range pairs {
			pairs[i] = pairs[i][:2]
		}
		return pairs
	}
	all := reflect.MakeMap(t)
	for _, pair := range pairs {
		key, item := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
		assign(c, key, fromColumn(c, pair[0], members[0].Type, t.Key()))
		assign(c, item, fromColumn(c, pair[1], members[1].Type, t.Elem()))
		if key.Comparable() {
			all.SetMapIndex(key, item)
		}
	}
	if all.Len() != len(pairs) {
		c.Failf(raw.E_TYPE, "%v cannot tell the keys apart; use a slice of pairs", t)
	}
	return all.Interface()
}
