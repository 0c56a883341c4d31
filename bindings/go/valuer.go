// SPDX-License-Identifier: Apache-2.0

// Warns of a Value method that a write skips, and that may encrypt without a nonce. Such a method
// cannot be told from a binary encoding, so the write is not refused.

package meshsync

import (
	"encoding"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// label matches the names of enumerations and fields, which are unlike encoded ciphertext.
var label = regexp.MustCompile(`^(\p{Lu}*|\p{Ll}*(\p{Lu}\p{Ll}{2,})*)$`)

func wordsOf(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return !unicode.In(r, unicode.L, unicode.N) })
}

// plainForms joins the letters and digits of a value's printed forms.
func plainForms(v reflect.Value) string {
	var forms []byte
	_ = probe(func() (err error) {
		own := pointerTo(v)
		forms, err = json.Marshal(own)
		if marshaler, ok := own.(encoding.TextMarshaler); ok {
			text, _ := marshaler.MarshalText()
			forms = append(forms, text...)
		}
		if !isCycle(err) { // Printing would not end.
			forms = fmt.Appendf(forms, "%v %#[1]v %[1]x %[1]f", v.Interface())
		}
		return nil
	})
	return strings.ToLower(strings.Join(wordsOf(string(forms)), ""))
}

// hasOpaqueValue reports whether Value returns data that the value's plain forms do not show.
func hasOpaqueValue(v reflect.Value) bool {
	value, _ := sqlValue(v)
	text := fmt.Sprint(value)
	switch known := value.(type) {
	case nil, time.Time:
		return false
	case []byte:
		text = string(known)
	case float64:
		text, _, _ = strings.Cut(text, "e")
	}
	plain := plainForms(v)
	if !utf8.ValidString(text) ||
		strings.ContainsFunc(text, func(r rune) bool { return r < ' ' && !unicode.IsSpace(r) }) {
		return !strings.Contains(plain, strings.Trim(hex.EncodeToString([]byte(text)), "0"))
	}
	return slices.ContainsFunc(wordsOf(text), func(word string) bool {
		return !strings.Contains(plain, strings.Trim(strings.ToLower(word), "0")) &&
			!label.MatchString(word)
	})
}

// noteSkippedValuer takes a value that is about to be stored by its plain form.
func noteSkippedValuer(c *raw.Call, v reflect.Value, remedy string) {
	if isNil(v) || v.Type().PkgPath() == "" || !traitsOf(v.Type()).valuer || !hasOpaqueValue(v) {
		return
	}
	c.Warnings = append(c.Warnings, fmt.Sprintf("%v is stored without its Value method, which "+
		"returns other data; if the method encrypts, %s", v.Type(), remedy))
}

// noteSimplified takes a value for simplify, which calls Value only for a struct's hidden data.
func noteSimplified(c *raw.Call, v reflect.Value, remedy string) {
	if v.Kind() != reflect.Struct || !traitsOf(v.Type()).sql || isText(v.Type()) || !needsMethods(v) {
		noteSkippedValuer(c, v, remedy)
	}
}

// encode is like unlocked, and logs the warnings of a call that succeeds.
func (n *node) encode(fn func(*raw.Call)) error {
	return unlocked(func(c *raw.Call) {
		if fn(c); c.OK() {
			for _, message := range c.Warnings {
				n.warnOnce(message)
			}
		}
	})
}

// isCycle reports whether json.Marshal has met a value that contains itself. The only other values
// that it rejects in this way are NaN and the infinities.
func isCycle(err error) bool {
	var unsupported *json.UnsupportedValueError
	return errors.As(err, &unsupported) && !unsupported.Value.CanFloat()
}
