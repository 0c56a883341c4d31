// SPDX-License-Identifier: Apache-2.0

// A type whose Value method is not used never loses or exposes what that method would store.

package meshsync

import (
	"database/sql"
	"database/sql/driver"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// A redacted value hides its content from logs.
type redacted struct{ text string }

func (m redacted) MarshalText() ([]byte, error)  { return []byte("***"), nil }
func (m *redacted) UnmarshalText(b []byte) error { m.text = string(b); return nil }
func (m redacted) Value() (driver.Value, error)  { return m.text, nil }
func (m *redacted) Scan(v any) error             { m.text = v.(string); return nil }

type valueOnly struct {
	Unit  string
	cents int64
}

func (v valueOnly) Value() (driver.Value, error) { return v.cents, nil }

type sealedCard struct{ Number string }

func (s sealedCard) Value() (driver.Value, error) { return sealed(s.Number).Value() }
func (s *sealedCard) Scan(v any) error            { return (*sealed)(&s.Number).Scan(v) }

// A blankable has the text methods of null.String.
type blankable struct{ sql.NullString }

func (b blankable) MarshalText() ([]byte, error) { return []byte(b.String), nil }
func (b *blankable) UnmarshalText(text []byte) error {
	b.String, b.Valid = string(text), len(text) > 0
	return nil
}

// A salted value is encoded with a nonce.
type salted struct{ text string }

func (s salted) Value() (driver.Value, error) {
	return fmt.Sprintf("%016x%016x%x", rand.Uint64(), rand.Uint64(), s.text), nil
}

func (s *salted) Scan(v any) error { return errOf(fmt.Sscanf(v.(string)[32:], "%x", &s.text)) }

type printable struct{ salted }

func (p printable) MarshalText() ([]byte, error)  { return []byte(p.text), nil }
func (p *printable) UnmarshalText(b []byte) error { p.text = string(b); return nil }

type salary int

func (s salary) Value() (driver.Value, error) { return salted{fmt.Sprint(s)}.Value() }

func refusedEverywhere[T any](t *testing.T, value T, words string) {
	t.Helper()
	type row struct{ V T }
	space := lab(newNode(t))
	fails(t, store(space, "a", "k", row{value}), ErrType, words)
	fails(t, store(space, "b", "k", struct{ V []row }{[]row{{value}}}), ErrType, words)
	fails(t, errOf(put(space, "k", value)), ErrType, words)
	fails(t, errOf(put(space, "k", row{value})), ErrType, words)
}

func TestASkippedValuerChangesNothingSilently(t *testing.T) {
	refusedEverywhere(t, redacted{"pin"}, "Value method sees")
	refusedEverywhere(t, valueOnly{"EUR", 5}, "Value method sees")
	refusedEverywhere(t, sealedCard{"4111"}, "without its Value method")
	refusedEverywhere(t, blankable{sql.NullString{Valid: true}}, "sql.Null")
	refusedEverywhere(t, salary(5), "without its Value method")
	refusedEverywhere(t, printable{salted{"pin"}}, "without its Value method")
	refusedEverywhere(t, map[sealed]int{"pin": 1}, "keyed hash")
	type row struct {
		M redacted   `meshsync:",bytes"`
		C sealedCard `meshsync:",bytes"`
	}
	space, want := lab(newNode(t)), row{redacted{"pin"}, sealedCard{"4111"}}
	fails(t, store(space, "a", redacted{"k"}, want), ErrType, "Value method sees")
	check(store(space, "a", email("A@b"), want))
	equal(t, collect(reading[email, row](space, "a").All()), []Item[email, row]{{"A@b", want}})
}

func TestAKeyThatEncryptsItselfIsNeverPlainText(t *testing.T) {
	type row struct{ N int }
	type key struct{ K sealed }
	space := lab(newNode(t))
	for _, err := range []error{
		store(space, "a", sealed("4111"), row{}),
		store(space, "b", key{"4111"}, row{}),
		store(space, "c", sealedCard{"4111"}, row{}),
		store(space, "d", salary(4111), row{}),
		store(space, "e", printable{salted{"4111"}}, row{}),
	} {
		fails(t, err, ErrType, "without its Value method", "keyed hash")
		equal(t, strings.Contains(fmt.Sprint(err), "4111"), false)
	}
	fails(t, store(space, "f", salted{"4111"}, row{}), ErrType, "differs in each call")
	check(store(space, "b", struct{ K string }{"old"}, row{1})) // As release 0.4 stored it.
	table := must(OpenTable[key, row](must(space.Begin(ctx, true)), "b"))
	equal(t, must(table.Get(key{"old"})), row{1})
	check(table.Delete(key{"old"}))
	fails(t, table.Delete(key{"4111"}), ErrType, "keyed hash")
}

func TestANullStringOfRelease04StaysNull(t *testing.T) {
	space := lab(newNode(t))
	check(store(space, "t", "k", struct{ V string }{""}))
	equal(t, must(reading[string, struct{ V blankable }](space, "t").Get("k")).V, blankable{})
}

func TestARoundedFloatWarnsOnce(t *testing.T) {
	type row struct {
		A float64   `meshsync:",f4"`
		B []float32 `meshsync:",f2[1]"`
		C float64
	}
	node := newNode(t)
	space, events := lab(node), must(node.Events())
	check(store(space, "exact", "k", row{float64(float32(0.1)), []float32{2047}, 0.1}))
	for _, name := range []string{"t", "t", "u"} {
		check(store(space, name, "k", row{0.1, []float32{2049}, 0.1}))
	}
	for _, want := range []string{`"t": column "A"`, `"t": column "B"`, `"u": column "A"`} {
		var event Event
		for event.Kind != EventAlarm {
			event = must(events.Next(ctx))
		}
		equal(t, strings.Contains(event.Value.(string), want), true)
	}
}
