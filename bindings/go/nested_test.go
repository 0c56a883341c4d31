// SPDX-License-Identifier: Apache-2.0

// Struct, map and local time columns read back as Go's own types.

package meshsync

import (
	"database/sql"
	"testing"
	"time"
)

func TestNestedColumns(t *testing.T) {
	type turn struct {
		Role  sql.NullString
		Image []byte
		Cost  float64
	}
	type chat struct {
		Turns  []*turn            `meshsync:",list[struct[Role:str,Image:bytes,Cost:decimal(5,2)]]"`
		Votes  map[int16][]string `meshsync:",map[i2,list[str]]"`
		Scores map[string]float32 `meshsync:",map[str,f4]"`
		At     time.Time          `meshsync:",local_time"`
	}
	type key struct {
		Day string `meshsync:",local_time_ns"`
	}
	space, k := lab(newNode(t)), key{"2026-07-01T01:30:00"}
	at := time.Date(2026, 7, 1, 1, 30, 0, 0, time.UTC)
	full := chat{[]*turn{{sql.NullString{String: "user", Valid: true}, []byte{255}, 1.5}, nil},
		map[int16][]string{7: {"a"}, -1: nil}, map[string]float32{"": 0.5}, at}
	for _, row := range []chat{{}, {Turns: []*turn{{}}, Votes: map[int16][]string{}}, full} {
		check(store(space, "chats", k, row))
		equal(t, collect(reading[key, chat](space, "chats").All()), []Item[key, chat]{{k, row}})
	}
	plain := object{"Turns": []any{object{"Role": "user", "Image": []byte{255}, "Cost": "1.50"}, nil},
		"Votes":  []any{[]any{int64(-1), nil}, []any{int64(7), []any{"a"}}},
		"Scores": object{"": 0.5}, "At": at}
	equal(t, must(reading[key, object](space, "chats").Get(k)), plain)

	update := func(cells object) error {
		return errOf(space.Update(ctx, func(tx *Tx) error {
			return must(OpenTable[key, object](tx, "chats")).Update(k, cells)
		}))
	}
	check(update(plain))
	type untagged struct {
		Turns []*turn
		At    time.Time
	}
	check(store(space, "chats", k, untagged{full.Turns, at}))
	equal(t, must(reading[key, chat](space, "chats").Get(k)), full)

	fails(t, update(object{"At": at.In(time.FixedZone("", 3600))}), ErrType, "no time zone")
	fails(t, update(object{"Turns": []object{{"role": "x"}}}), ErrType, `no member "role"`)
	fails(t, update(object{"Turns": []object{{"Role": 1}}}), ErrType, "Role")
	fails(t, update(object{"Votes": map[int][]string{1 << 20: nil}}), ErrType, "out of range")
	fails(t, update(object{"Votes": 1}), ErrType, "use a map")
	fails(t, update(object{"Turns": []*struct{ Role string }{{"x"}}}), ErrType, `lacks the member "Image"`)
	type misspelled struct{ Turns []*struct{ ROLE *string } }
	fails(t, errOf(reading[key, misspelled](space, "chats").Get(k)), ErrType, "tag the field")
}
