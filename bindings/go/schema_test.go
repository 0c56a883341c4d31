// SPDX-License-Identifier: Apache-2.0

// Structs have key fields and defaults, their tables can change, and errors name Go's remedies.

package meshsync

import (
	"database/sql"
	"database/sql/driver"
	"encoding/base64"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"time"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

func store[K, R any](s *Space, name string, key K, row R) error {
	check(EnsureTable[K, R](s, name, nil))
	return errOf(s.Update(ctx, func(tx *Tx) error {
		return must(OpenTable[K, R](tx, name)).Put(key, row)
	}))
}

func reading[K, R any](s *Space, name string) *Table[K, R] {
	return must(OpenTable[K, R](must(s.Begin(ctx, false)), name))
}

func TestFormerColumn(t *testing.T) {
	type before struct{ Old int }
	type after struct{ New int }
	space := lab(newNode(t))
	check(store(space, "t", "k", before{7}))
	check(space.node.do(func(c *raw.Call) {
		var handle raw.Table
		c.TableOpen(space.handle, c.CString("t"), nil, &handle)
		c.TableRenameColumn(handle, c.CString("Old"), c.CString("New"), nil, nil)
		c.TableClose(handle)
	}))
	fails(t, EnsureTable[string, before](space, "t", nil), ErrType, "Old", "renamed")
	equal(t, must(reading[string, after](space, "t").Get("k")), after{7})
}

func TestKeyFields(t *testing.T) {
	type key struct {
		Site string
		Day  string `meshsync:",date"`
	}
	type visit struct {
		key
		N int
	}
	space, k := lab(newNode(t)), key{"a", "2026-07-01"}
	check(store(space, "visits", k, &visit{k, 1}))
	visits := reading[key, *visit](space, "visits")
	equal(t, collect(visits.All()), []Item[key, *visit]{{k, &visit{k, 1}}})
	equal(t, must(visits.Entry(k)).Siblings[0].Value, &visit{k, 1})
	fails(t, store(space, "visits", k, &visit{key{Site: "b"}, 1}), ErrType, "Site", "differs")

	type tagged struct {
		ID int `meshsync:"id"`
		N  int
	}
	type untagged struct{ ID, N int }
	check(store(space, "once", 7, tagged{N: 1}))
	check(store(space, "once", 8, untagged{8, 2}))
	equal(t, must(reading[int, untagged](space, "once").Get(7)), untagged{7, 1})
	equal(t, must(reading[int, object](space, "once").Get(8)), object{"N": int64(2)})
	check(store(space, "twice", 7, untagged{9, 1}))
	equal(t, must(reading[int, untagged](space, "twice").Get(7)), untagged{9, 1})

	type named struct {
		Name string `meshsync:"key"`
		N    int
	}
	check(store(space, "named", "a", &named{"a", 1}))
	equal(t, must(reading[string, *named](space, "named").Get("a")), &named{"a", 1})
	fails(t, store(space, "named", level(2), &named{}), ErrType, "another value")
	fails(t, store(space, "private", struct{ A, b int }{1, 2}, &untagged{}), ErrType, "export")
}

func TestDefaults(t *testing.T) {
	type grown struct {
		N     int
		Tries int           `meshsync:",i2,default=3" json:",omitempty"`
		Note  string        `meshsync:",default=a, b"`
		Wait  time.Duration `meshsync:",default=1m"`
		Since time.Time     `meshsync:",default=2026-07-01T12:00:00Z"`
		Sizes []int         `meshsync:",default=[1,2]"`
		Model `meshsync:",default"`
	}
	space, old := lab(newNode(t)), struct{ N int }{1}
	want := grown{1, 3, "a, b", time.Minute, noon, []int{1, 2}, Model{}}
	zeros := grown{Since: noon, Sizes: []int{}}
	check(store(space, "t", "old", &old))
	check(store(space, "t", "zeros", &zeros))
	equal(t, collect(reading[string, *grown](space, "t").All()),
		[]Item[string, *grown]{{"old", &want}, {"zeros", &zeros}})
	equal(t, must(As[grown](storable(old))), want)
	equal(t, must(asJSON[grown](`{"N": 1}`)), want)
	check(store(space, "nested", "k", &struct{ Doc grown }{zeros}))
	fails(t, store(space, "t", "k", &grown{Since: noon}), ErrType, "Sizes", "default")
	fails(t, store(space, "t", "k", &grown{Sizes: []int{}}), ErrType, "Since", "default")
	fails(t, errOf(As[struct{ M int }](storable(old))), ErrType, ",default=")
	fails(t, EnsureTable[string, *struct {
		M int8 `meshsync:",default=300"`
	}](space, "t", nil), ErrType, "M", "300")
}

func TestNullableColumns(t *testing.T) {
	type row struct {
		Name    sql.NullString
		Deleted deletedAt
		Done    time.Time
	}
	space, want := lab(newNode(t)), &row{Name: sql.NullString{String: "a", Valid: true}}
	check(store(space, "new", "k", want))
	equal(t, must(reading[string, object](space, "new").Get("k")),
		object{"Name": "a", "Deleted": nil, "Done": nil})

	// Release 0.4 stored these cells.
	type stored struct{ Name, Deleted json.RawMessage }
	old := &stored{[]byte(`{"String":"a","Valid":true}`), []byte("null")}
	check(store(space, "old", "k", old))
	check(store(space, "old", "again", want))
	equal(t, must(reading[string, *row](space, "old").Get("k")), want)
	equal(t, must(reading[string, *stored](space, "old").Get("again")), old)
}

type masked string

func (masked) MarshalText() ([]byte, error) { return []byte("***"), nil }

func TestLossyWritesAreRefused(t *testing.T) {
	type inherits struct {
		deletedAt
		N int
	}
	type row struct {
		Secret  *masked
		Level   level
		Err     error
		List    *[]int
		Account account
		Doc     inherits
		At      *time.Time
		Number  json.Number
	}
	space, far := lab(newNode(t)), noon.AddDate(1000, 0, 0)
	for name, lossy := range map[string]*row{"Secret": {Secret: new(masked)}, "Level": {Level: 2},
		"Err": {Err: io.EOF}, "List": {List: new([]int)},
		"hides": {Account: account{Model: Model{ID: 1}}}} {
		fails(t, store(space, "t", "k", lossy), ErrType, name)
		fails(t, errOf(put(space, "k", lossy)), ErrType, name)
	}
	fails(t, store(space, "t", "k", &row{Doc: inherits{N: 1}}), ErrType, "Doc")
	fails(t, store(space, "t", "k", &row{At: &time.Time{}}), ErrType, "make it nil")
	fails(t, store(space, "t", "k", &row{At: &far}), ErrType, `",time"`)
	fails(t, errOf(put(space, "k", row{Number: "0.12345678901234567890"})), ErrType, "string")
	type Price = price
	fails(t, errOf(put(space, "k", struct {
		Price
		N int
	}{price{"EUR", 1}, 1})), ErrType, "name the field")
	equal(t, must(reading[string, *row](space, "t").Count()), 0)
}

func TestOddZoneKeepsItsInstantInJSON(t *testing.T) {
	type row struct{ At map[int]time.Time }
	space, odd := lab(newNode(t)), noon.In(time.FixedZone("LMT", 3208))
	check(store(space, "t", "k", &row{map[int]time.Time{1: odd}}))
	equal(t, must(reading[string, *row](space, "t").Get("k")).At[1], noon)
}

func TestRemediesExist(t *testing.T) {
	type row[T any] struct{ N T }
	space, widen := lab(newNode(t)), &TableOptions{Widen: true}
	check(store(space, "t", "a", &row[int32]{1}))
	fails(t, EnsureTable[string, *row[int]](space, "t", nil), ErrType, "TableOptions.Widen")
	check(EnsureTable[string, *row[int]](space, "t", widen))
	check(store(space, "t", "b", &row[int]{1<<53 + 1}))
	equal(t, must(reading[string, *row[int]](space, "t").Get("a")).N, 1)
	fails(t, EnsureTable[string, *row[float64]](space, "t", widen), ErrType, "rounded")
	fails(t, EnsureTable[string, *row[bool]](space, "t", widen), ErrType, "Space.DropTable")
	check(EnsureTable[string, *row[string]](space, "t", widen))
	equal(t, must(reading[string, *row[string]](space, "t").Get("a")).N, "1")
	must(space.MakeNullable("t", "N"))
	fails(t, errOf(space.MakeNullable("t", "typo")), ErrNotFound)
	must(space.DropTable(ctx, "t", nil))
	fails(t, errOf(space.DropTable(ctx, "typo", nil)), ErrNoCollection)
	check(store(space, "t", "c", &row[string]{"x"}))
	equal(t, must(reading[string, object](space, "t").Count()), 1)

	check(space.EnsureCollection("cells", Maps)) // How older spaces store a table by column.
	check(EnsureTable[string, *Model](space, "cells", &TableOptions{ByColumn: true}))
	tx := must(space.Begin(ctx, true))
	defer tx.Rollback()
	cells := must(OpenTable[string, *Model](tx, "cells"))
	fails(t, cells.Update("k", object{"M": 1}), ErrInvalid, "EnsureTable")
	fails(t, cells.PutIf("k", &Model{}, Absent()), ErrUnsupported, "UpdateIf")
	check(cells.UpdateIf("k", object{"ID": 1}, Absent()))
	must(tx.Commit())
	fails(t, errOf(space.Update(ctx, func(tx *Tx) error {
		return must(OpenTable[string, *Model](tx, "cells")).UpdateIf("k", object{"ID": 2}, Absent())
	})), ErrConflict)
}

type sealed string

func (s sealed) Value() (driver.Value, error) {
	return base64.StdEncoding.EncodeToString([]byte(s)), nil
}

func (s *sealed) Scan(v any) error {
	data, err := base64.StdEncoding.DecodeString(v.(string))
	*s = sealed(data)
	return err
}

type email string

func (e email) Value() (driver.Value, error) { return strings.ToLower(string(e)), nil }

func TestAValuerThatConcealsIsNeverSkipped(t *testing.T) {
	type bare struct{ V sealed }
	type tagged struct {
		V sealed `meshsync:",bytes"`
		E email
	}
	space := lab(newNode(t))
	for _, err := range []error{
		store(space, "a", "k", bare{"pin"}),
		store(space, "b", "k", struct{ V []sealed }{[]sealed{"pin"}}),
		store(space, "c", "k", struct{ V bare }{bare{"pin"}}),
		errOf(put(space, "k", sealed("pin"))),
		errOf(put(space, "k", bare{"pin"})),
		errOf(put(space, "k", object{"v": sealed("pin")})),
	} {
		fails(t, err, ErrType, "without its Value method")
	}
	type key struct {
		K sealed `meshsync:",bytes"`
	}
	check(store(space, "d", key{"k"}, tagged{"pin", "A@b"}))
	equal(t, must(reading[key, tagged](space, "d").Get(key{"k"})), tagged{"pin", "A@b"})
	equal(t, must(reading[key, struct{ V []byte }](space, "d").Get(key{"k"})).V, []byte("cGlu"))
	check(store(space, "a", "k", struct{ V string }{"pin"})) // As release 0.4 stored it.
	equal(t, must(reading[string, bare](space, "a").Get("k")), bare{"pin"})
}
