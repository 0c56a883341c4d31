// SPDX-License-Identifier: Apache-2.0

// A type whose Value method is not used never loses or exposes what that method would store.

package meshsync

import (
	"database/sql"
	"database/sql/driver"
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
	type row struct {
		M redacted   `meshsync:",bytes"`
		C sealedCard `meshsync:",bytes"`
	}
	space, want := lab(newNode(t)), row{redacted{"pin"}, sealedCard{"4111"}}
	fails(t, store(space, "a", redacted{"k"}, want), ErrType, "Value method sees")
	check(store(space, "a", email("A@b"), want))
	equal(t, collect(reading[email, row](space, "a").All()), []Item[email, row]{{"A@b", want}})
}
