// SPDX-License-Identifier: Apache-2.0

// Random values of random struct types read back equal, by reflect.DeepEqual, from every encoding.

package meshsync

import (
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"math/rand"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

var structCount = flag.Int("structs", 60, "the number of random struct types")

// deletedAt has the methods of GORM's type.
type deletedAt sql.NullTime

func (d *deletedAt) Scan(v any) error            { return (*sql.NullTime)(d).Scan(v) }
func (d deletedAt) Value() (driver.Value, error) { return sql.NullTime(d).Value() }
func (d deletedAt) MarshalJSON() ([]byte, error) {
	return json.Marshal(must(d.Value()))
}
func (d *deletedAt) UnmarshalJSON(text []byte) error {
	d.Valid = string(text) != "null"
	return json.Unmarshal(text, &d.Time)
}

type Money struct{ cents int64 }

func (m Money) Value() (driver.Value, error) { return m.cents, nil }
func (m *Money) Scan(v any) error            { m.cents = v.(int64); return nil }

type price struct {
	Unit  string
	cents int
}

func (p price) MarshalJSON() ([]byte, error)  { return json.Marshal([]any{p.Unit, p.cents}) }
func (p *price) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &[]any{&p.Unit, &p.cents}) }

type option struct{ n *int }

func (o option) MarshalJSON() ([]byte, error)  { return json.Marshal(o.n) }
func (o *option) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &o.n) }

type sketch struct{ bits string }

func (s sketch) MarshalBinary() ([]byte, error)  { return []byte(s.bits), nil }
func (s *sketch) UnmarshalBinary(b []byte) error { s.bits = string(b); return nil }

type words []string

func (w words) Value() (driver.Value, error) { return strings.Join(w, " "), nil }
func (w *words) Scan(v any) error            { *w = strings.Fields(string(v.([]byte))); return nil }

// A level rejects the text of its own zero value.
type level int

func (l level) MarshalText() ([]byte, error) { return []byte(map[level]string{1: "high"}[l]), nil }
func (l *level) UnmarshalText(text []byte) error {
	if *l = 1; string(text) != "high" {
		return fmt.Errorf("no level %q", text)
	}
	return nil
}

type Model struct {
	ID        uint
	CreatedAt time.Time
	DeletedAt deletedAt
}

type account struct {
	Model
	Money
	ID string
}

type nullText struct{ sql.NullString }

var noon = time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)

// Each list has values of one type, to which the generator adds the zero value.
var samples = [][]any{
	{true}, {int8(-128)}, {math.MinInt64, 1}, {uint64(math.MaxUint64)}, {byte(1)}, {time.March},
	{float32(0.1)}, {1e300, 0.1, 3.0}, {"é\x00<", "null", "1"}, {[]byte{}, []byte{255}},
	{noon, noon.Add(1), time.Unix(0, 0).UTC()}, {-time.Duration(math.MaxInt64), time.Hour + 1},
	{sql.NullString{Valid: true}, sql.NullString{String: "a", Valid: true}},
	{sql.NullInt32{Valid: true}}, {sql.NullBool{Valid: true}},
	{sql.NullFloat64{Float64: 0.1, Valid: true}}, {sql.NullTime{Time: noon, Valid: true}},
	{sql.Null[uint64]{V: math.MaxUint64, Valid: true}},
	{sql.Null[[]string]{V: []string{}, Valid: true}},
	{sql.Null[time.Duration]{V: 5, Valid: true}}, {sql.Null[Money]{V: Money{1}, Valid: true}},
	{nullText{sql.NullString{Valid: true}}}, {deletedAt{Time: noon, Valid: true}},
	{Money{1<<53 + 1}}, {price{"EUR", 5}, price{"EUR", 0}}, {option{new(int)}}, {sketch{"\xff"}},
	{words{}, words{"a b"}}, {level(1)}, {netip.MustParseAddr("::1")}, {json.Number("-0.25")},
	{account{Model{CreatedAt: noon}, Money{2}, "a"}}, {map[string]struct{}{"a": {}}},
	{map[level]bool{1: true}}, {map[time.Time]int{noon: 1}}, {struct{ *Model }{&Model{ID: 1}}},
}

type generator struct {
	*rand.Rand
	doubtful bool // A pointer leads to a zero value that may be stored as missing.
}

func (g *generator) record(depth int) reflect.Type {
	fields := make([]reflect.StructField, 1+g.Intn(5))
	for i := range fields {
		tags := []string{"", "", `json:"j#"`, `meshsync:"m#"`, `meshsync:",default"`}
		tag := strings.ReplaceAll(tags[g.Intn(len(tags))], "#", fmt.Sprint(i))
		fields[i] = reflect.StructField{Name: fmt.Sprint("F", i), Type: g.anyType(depth),
			Tag: reflect.StructTag(tag)}
	}
	return reflect.StructOf(fields)
}

func (g *generator) anyType(depth int) reflect.Type {
	switch choice := g.Intn(12); {
	case depth == 0, choice > 5:
		return reflect.TypeOf(samples[g.Intn(len(samples))][0])
	case choice == 0:
		return g.record(depth - 1)
	default:
		t := g.anyType(depth - 1)
		return []reflect.Type{reflect.PointerTo(t), reflect.SliceOf(t), reflect.ArrayOf(2, t),
			reflect.MapOf(reflect.TypeOf(""), t), reflect.MapOf(reflect.TypeOf(0), t)}[choice-1]
	}
}

func (g *generator) value(t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	at := slices.IndexFunc(samples, func(s []any) bool { return reflect.TypeOf(s[0]) == t })
	switch {
	case g.Intn(5) == 0:
	case at >= 0:
		v.Set(reflect.ValueOf(samples[at][g.Intn(len(samples[at]))]))
	case t.Kind() == reflect.Pointer:
		v.Set(g.value(t.Elem()).Addr())
		g.doubtful = g.doubtful || v.Elem().IsZero() && t.Elem().Kind() > reflect.Array &&
			t.Elem() != reflect.TypeOf("")
	case t.Kind() == reflect.Struct:
		for i := range t.NumField() {
			v.Field(i).Set(g.value(t.Field(i).Type))
		}
	case t.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(t))
		for range g.Intn(3) {
			v.SetMapIndex(g.value(t.Key()), g.value(t.Elem()))
		}
	default:
		if t.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(t, g.Intn(3), 2))
		}
		for i := range v.Len() {
			v.Index(i).Set(g.value(t.Elem()))
		}
	}
	return v
}

// openFor stands in for EnsureTable and OpenTable, whose types are fixed at compile time.
func openFor(s *Space, name string, row reflect.Type, byColumn bool) (*Tx, *Table[string, any]) {
	check(s.node.do(func(c *raw.Call) {
		var handle raw.Table
		wanted := new(table).options(c, reflect.TypeOf(""), row)
		wanted.ByColumn = int32(bit(byColumn))
		c.TableOpen(s.handle, c.CString(name), &wanted, &handle)
		c.TableClose(handle)
	}))
	tx := must(s.Begin(ctx, true))
	return tx, must(OpenTable[string, any](tx, name))
}

func readRow(rows *Table[string, any], t reflect.Type) (any, error) {
	back := reflect.New(t).Elem()
	err := unlocked(func(c *raw.Call) { rows.assignCells(c, back, must(rows.Get("k")).(object)) })
	return back.Interface(), err
}

func TestRandomStructsReadBack(t *testing.T) {
	var space *Space
	for seed := range *structCount {
		if seed%200 == 0 {
			space = lab(newNode(t))
		}
		g := generator{Rand: rand.New(rand.NewSource(int64(seed)))}
		row := g.record(3)
		tx, rows := openFor(space, fmt.Sprint("t", seed), row, seed%2 == 0)
		values := []*Collection{tx.Collection("notes"), tx.Collection("docs").At("a")}[seed%2]
		for range 10 {
			g.doubtful = false
			want := g.value(row).Interface()
			stored := func(err error) bool {
				if err != nil && !(g.doubtful && strings.Contains(err.Error(), "make it nil")) {
					t.Error(err)
				}
				return err == nil
			}
			if stored(rows.Put("k", want)) {
				equal(t, must(readRow(rows, row)), want)
			}
			if back := reflect.New(row).Elem(); stored(values.Put("k", want)) {
				check(unlocked(func(c *raw.Call) { assign(c, back, must(values.Get("k"))) }))
				equal(t, back.Interface(), want)
			}
			if t.Failed() {
				t.Fatalf("seed %d: %#v", seed, want)
			}
		}
		check(tx.Rollback())
	}
}

func TestEveryColumnRefusesOrReadsBack(t *testing.T) {
	type day time.Time
	space := lab(newNode(t))
	values := append(slices.Concat(samples...), day(noon), 0.5, float32(0.5), []int{0, 1},
		time.Duration(math.MinInt64), // Columns reserve it for NumPy's NaT.
		json.RawMessage(`{"a": "<"}`), []string{"2026-07-01"}, "2026-07-01", "PT1S", "12:30:00")
	for i, column := range strings.Fields(`bool i1 i8 u8 f8 str bytes json time time_ns date
		time_of_day duration duration_ns decimal(30,2) u1[2] bool[2] list[f8] list[date]
		list[decimal(9,2)] list[json] list[str]`) {
		rowOf := func(t reflect.Type) reflect.Type {
			tag := reflect.StructTag(`meshsync:",` + column + `"`)
			return reflect.StructOf([]reflect.StructField{{Name: "V", Type: t, Tag: tag}})
		}
		tx, rows := openFor(space, fmt.Sprint("t", i), rowOf(reflect.TypeOf(0)), false)
		accepted := 0
		for _, value := range values {
			row := reflect.New(rowOf(reflect.TypeOf(value))).Elem()
			for range 2 {
				if rows.Put("k", row.Interface()) == nil {
					accepted++
					back, err := readRow(rows, row.Type())
					canonical := map[string]string{"{1}": "{1.00}",
						"{2026-07-01}": "{2026-07-01T00:00:00Z}"}[fmt.Sprint(row)]
					if err != nil || !reflect.DeepEqual(back, row.Interface()) &&
						fmt.Sprint(back) != canonical {
						t.Errorf("%s: wrote %#v, read %v, %v", column, row.Field(0), back, err)
					}
				}
				row.Field(0).Set(reflect.ValueOf(value))
			}
		}
		equal(t, accepted > 0, true)
		check(tx.Rollback())
	}
}
