// SPDX-License-Identifier: Apache-2.0

// Helpers for the tests. The timeout of go test bounds all waits.

package meshsync

import (
	"context"
	"errors"
	"iter"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

type object = map[string]any

var (
	ctx   = context.Background()
	types = map[string]Type{"notes": Registers, "served": Counters, "tags": Sets, "docs": Maps}
)

func must[T any](result T, err error) T {
	check(err)
	return result
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func errOf[T any](_ T, err error) error { return err }

func equal(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}

func fails(t *testing.T, err, want error, parts ...string) {
	t.Helper()
	lacks := func(part string) bool { return !strings.Contains(err.Error(), part) }
	if !errors.Is(err, want) || slices.ContainsFunc(parts, lacks) {
		t.Errorf("got %v, want %v %q", err, want, parts)
	}
}

func newNode(t *testing.T) *Node {
	node := must(Open(t.TempDir(), &Options{Offline: true}))
	t.Cleanup(func() { check(node.Close()) })
	return node
}

func lab(node *Node) *Space {
	space := must(node.EnsureSpace("lab"))
	for name, kind := range types {
		check(space.EnsureCollection(name, kind))
	}
	return space
}

func put(s *Space, key string, value any) (Version, error) {
	return s.Update(ctx, func(tx *Tx) error { return tx.Collection("notes").Put(key, value) })
}

func get(s *Space, key string) (value any, err error) {
	err = s.View(ctx, func(tx *Tx) error {
		value, err = tx.Collection("notes").Get(key)
		return err
	})
	return value, err
}

func collect[T any](items iter.Seq2[T, error]) (all []T) {
	for item, err := range items {
		all = append(all, must(item, err))
	}
	return all
}

func brief(t *testing.T) context.Context {
	brief, cancel := context.WithTimeout(ctx, 80*time.Millisecond)
	t.Cleanup(cancel)
	return brief
}
