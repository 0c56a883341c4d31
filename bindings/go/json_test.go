// SPDX-License-Identifier: Apache-2.0

// JSON keeps its values, and names fields as rows do.

package meshsync

import (
	"encoding/json"
	"math"
	"math/big"
	"testing"
	"time"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

type settings struct {
	BatchSize int    `meshsync:"batch_size"`
	Token     string `meshsync:"-"`
}

func asJSON[T any](text string) (T, error) { return As[T](json.RawMessage(text), nil) }

func TestJSONIsReadExactly(t *testing.T) {
	equal(t, must(asJSON[map[int][]settings](`{"1": [{"batch_size": 3, "Token": "x"}]}`)),
		map[int][]settings{1: {{BatchSize: 3}}})
	equal(t, must(asJSON[object](`{"a": [1], "b": null}`)),
		object{"a": []any{json.Number("1")}, "b": nil})
	fails(t, errOf(asJSON[settings](`{}`)), ErrType, "batch_size")
	fails(t, errOf(asJSON[[]int](`[1, null ]`)), ErrType, "missing")
	fails(t, errOf(asJSON[[2]int](`[1, 2, 3]`)), ErrType, "3 items")
	fails(t, errOf(asJSON[object](`[]`)), ErrType)
	fails(t, errOf(asJSON[struct{ BatchSize *int }](`{"batch_size": 3}`)), ErrType, "tag the")
}

func TestJSONIsWrittenExactly(t *testing.T) {
	type row struct {
		Doc   json.RawMessage `meshsync:"doc"`
		Price *string         `meshsync:"price,decimal(20,2)"`
	}
	type tagged struct {
		N big.Int `json:"n"`
		S string  `json:"s,omitempty"`
	}
	type opaque time.Time
	space := lab(newNode(t))
	check(EnsureTable[string, row](space, "t", nil))
	fails(t, EnsureTable[string, struct{ Price *string }](space, "t", nil), ErrType, "tag the")
	tx := must(space.Begin(ctx, true))
	defer tx.Rollback()
	table, five, cycle := must(OpenTable[string, row](tx, "t")), *big.NewInt(5), object{}
	for text, doc := range map[string]any{
		`[{"batch_size":3},null]`: []*settings{{3, "private"}, nil},
		`{"1":5}`:                 map[int]big.Int{1: five},
		`{"n":5}`:                 tagged{N: five},
		`{"a":{},"b":null}`:       object{"a": struct{}{}, "b": nil},
		`[0.1,"AQ=="]`:            []any{float32(0.1), []byte{1}},
	} {
		check(table.Update("k", object{"doc": doc}))
		equal(t, string(must(table.Get("k")).Doc), text)
	}
	for _, doc := range []any{opaque(time.Now()), []string{"\xff"}, object{"\xff": 1}} {
		fails(t, table.Update("k", object{"doc": doc}), ErrType, `"doc"`)
	}
	cycle["a"], cycle["b"] = cycle, cycle
	fails(t, table.Update("k", object{"doc": cycle}), ErrLimit)
	check(table.Update("k", object{"price": json.Number("12345678901234567.89")}))
	equal(t, *must(table.Get("k")).Price, "12345678901234567.89")
}

func TestJSONTagsKeepTheRules(t *testing.T) {
	type Extra struct {
		N    int `json:"n"`
		More int `json:"more"`
	}
	type doc struct {
		*Extra
		N      int     `json:"n"`
		Pair   *[2]int `json:"pair"`
		ID     int64   `json:"id,string,omitempty"`
		Real   float64 `json:",omitempty"`
		Data   []byte  `json:"data,omitempty"`
		Any    any     `json:"any,omitempty"`
		Hidden int     `json:"-"`
	}
	write := func(value any) (text string, err error) {
		err = unlocked(func(c *raw.Call) {
			cell := jsonCell(c, value)
			text = cell.Bytes.String()
		})
		return text, err
	}
	for _, d := range []doc{{}, {&Extra{More: 1}, 2, &[2]int{3, 4}, 5, 1 << 62, []byte{6}, "", 0}} {
		standard := string(must(json.Marshal(d)))
		equal(t, must(asJSON[any](must(write(d)))), must(asJSON[any](standard)))
		equal(t, must(asJSON[doc](standard)), d)
	}
	equal(t, must(asJSON[doc](`{"N": 1, "Hidden": 2}`)), doc{N: 1})
	for text, words := range map[string]string{
		` null `: "missing", `{}`: "missing", `{"n": null}`: "missing",
		`{"n": 1, "pair": [1, 2, 3]}`:        "3 items",
		`{"n": 1, "pair": [1]}`:              "1 items",
		`{"n": 1, "data": [null]}`:           "missing",
		`{"n": 1, "id": "1 2"}`:              `"id"`,
		`{"n": 1, "Real": 9007199254740993}`: "rounded",
	} {
		fails(t, errOf(asJSON[doc](text)), ErrType, words)
	}
	fails(t, errOf(write(doc{Any: "\xff"})), ErrType, "UTF-8")
	equal(t, must(write(doc{Any: settings{3, "x"}})), `{"any":{"batch_size":3},"n":0,"pair":null}`)
	equal(t, must(write(struct {
		At time.Time `json:"at,omitzero"`
	}{time.Time{}.Local()})), `{}`)
}

func TestJSONNumberReadsBack(t *testing.T) {
	space := lab(newNode(t))
	numbers := []json.Number{"12", "-0.1", "18446744073709551615", "1e+300"}
	must(put(space, "k", numbers))
	equal(t, must(As[[]json.Number](get(space, "k"))), numbers)
	fails(t, errOf(As[json.Number](math.Inf(1), nil)), ErrType)
}

func TestFieldHiddenFromJSONIsNotStoredSilently(t *testing.T) {
	type Login struct {
		User     string
		Password string `json:"-"`
	}
	type credentials struct{ Token string }
	type embeds struct {
		User        string
		credentials `json:"-"`
	}
	type decided struct {
		Omitted string `json:"-" meshsync:"-"`
		Named   string `json:"-" meshsync:"named"`
		//lint:ignore SA5008 The comma makes the dash a name.
		Dash    string `json:"-,"`
		private string `json:"-"`
	}
	space := lab(newNode(t))
	remedies := []string{"Password", "`meshsync:\"-\"`", `meshsync:"Password"`}
	check(EnsureTable[string, struct{ User, Password string }](space, "t", nil))
	tx := must(space.Begin(ctx, true))
	table := must(OpenTable[string, any](tx, "t"))
	for _, err := range []error{
		tx.Collection("notes").Put("k", Login{}), tx.Collection("notes").Put("k", []*Login{{}}),
		tx.Collection("notes").Put("k", struct{ Login }{}), table.Put("k", Login{}),
		errOf(OpenTable[string, Login](tx, "t")), EnsureTable[string, Login](space, "new", nil),
		EnsureTable[Login, decided](space, "new", nil),
	} {
		fails(t, err, ErrType, remedies...)
	}
	check(tx.Rollback())
	fails(t, errOf(put(space, "k", embeds{})), ErrType, "credentials")
	must(put(space, "k", decided{"a", "b", "c", "d"}))
	equal(t, must(As[any](get(space, "k"))), object{"named": "b", "Dash": "c"})
}

func TestOmittedFieldStaysOutOfJSON(t *testing.T) {
	type login struct {
		User     string `json:"user"`
		Password string `json:"password" meshsync:"-"`
		Token    string `json:"-"`
	}
	check(unlocked(func(c *raw.Call) {
		equal(t, jsonCell(c, login{"a", "b", "c"}).Bytes.String(), `{"user":"a"}`)
	}))
}
