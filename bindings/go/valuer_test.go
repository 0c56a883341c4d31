// SPDX-License-Identifier: Apache-2.0

// A type whose Value method is not used never loses or exposes what that method would store.

package meshsync

import (
	"crypto/aes"
	"database/sql"
	"database/sql/driver"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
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

func TestANarrowColumnRoundsWithoutAWarning(t *testing.T) {
	type row struct {
		A float64   `meshsync:",f4"`
		B []float32 `meshsync:",f2[1]"`
	}
	write := func(space *Space) error { return store(space, "t", "k", row{0.1, []float32{2049}}) }
	equal(t, alarmsOf(t, write), 0)
	space := lab(newNode(t))
	check(write(space))
	equal(t, must(reading[string, row](space, "t").Get("k")), row{float64(float32(0.1)), []float32{2048}})
}

func encrypted(value any) []byte {
	block := fmt.Appendf(nil, "%16s", fmt.Sprint(value))
	must(aes.NewCipher(make([]byte, 16))).Encrypt(block, block)
	return block
}

// These types encrypt without a nonce.
type (
	wage       int
	cardNumber int64
	notes      map[string]int
	scores     map[int]int
	taxID      struct{ text string }
	patient    struct{ Age int }
)

func (w wage) Value() (driver.Value, error) { return encrypted(w), nil }
func (a cardNumber) Value() (driver.Value, error) {
	return int64(binary.BigEndian.Uint32(encrypted(a))), nil
}
func (n notes) Value() (driver.Value, error)  { return hex.EncodeToString(encrypted(n)), nil }
func (s scores) Value() (driver.Value, error) { return encrypted(s), nil }
func (i taxID) Value() (driver.Value, error) {
	return base64.StdEncoding.EncodeToString(encrypted(i)), nil
}
func (i taxID) MarshalText() ([]byte, error)    { return []byte(i.text), nil }
func (i *taxID) UnmarshalText(b []byte) error   { i.text = string(b); return nil }
func (p patient) Value() (driver.Value, error)  { return json.Marshal(encrypted(p)) }
func (p patient) MarshalJSON() ([]byte, error)  { return json.Marshal(p.Age) }
func (p *patient) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &p.Age) }

// These types only render themselves.
type (
	phase    int
	fee      int
	rates    map[string]float64
	binaryID [4]byte
)

func (p phase) Value() (driver.Value, error)    { return []string{"NEW", "inProgress"}[p], nil }
func (p fee) Value() (driver.Value, error)      { return fmt.Sprintf("%.4f", float64(p)/100), nil }
func (s rates) Value() (driver.Value, error)    { return json.Marshal(s) }
func (b binaryID) Value() (driver.Value, error) { return b[:], nil }

// alarmsOf counts the warnings of a write that runs twice.
func alarmsOf(t *testing.T, write func(*Space) error) (count int) {
	node := newNode(t)
	space, events := lab(node), must(node.Events())
	check(write(space))
	check(write(space))
	space.node.warnOnce("end")
	for {
		if event := must(events.Next(ctx)); event.Kind != EventAlarm {
			continue
		} else if strings.HasSuffix(event.Value.(string), "end") {
			return count
		}
		count++
	}
}

func warnsEverywhere[T any](t *testing.T, value T, times int) {
	t.Run(fmt.Sprintf("%T", value), func(t *testing.T) {
		type row struct{ V T }
		nested := struct{ V []row }{[]row{{value}}}
		equal(t, alarmsOf(t, func(s *Space) error { return store(s, "a", "k", row{value}) }), times)
		equal(t, alarmsOf(t, func(s *Space) error { return store(s, "a", "k", nested) }), times)
		equal(t, alarmsOf(t, func(s *Space) error { return errOf(put(s, "k", nested)) }), times)
	})
}

func TestEncryptionWithoutANonceIsNotSkippedSilently(t *testing.T) {
	warnsEverywhere(t, wage(52000), 1)
	warnsEverywhere(t, cardNumber(4111), 1)
	warnsEverywhere(t, notes{"pin": 1}, 1)
	warnsEverywhere(t, scores{1: 2}, 1)
	warnsEverywhere(t, taxID{"12-345"}, 1)
	warnsEverywhere(t, patient{40}, 1)
	warnsEverywhere(t, phase(1), 0)
	warnsEverywhere(t, fee(1234), 0)
	warnsEverywhere(t, rates{"lr": 1e-7}, 0)
	warnsEverywhere(t, binaryID{0xff, 1, 2, 3}, 0)
	warnsEverywhere(t, sql.NullFloat64{Float64: 1e30, Valid: true}, 0)
	warnsEverywhere(t, sql.NullString{String: "a\x01B2", Valid: true}, 0)
	equal(t, alarmsOf(t, func(s *Space) error { return store(s, "a", taxID{"1"}, patient{}) }), 1)
}
