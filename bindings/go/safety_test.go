// SPDX-License-Identifier: Apache-2.0

// Sharing, closing and abandoning handles causes errors at worst. Run these with -race.

package meshsync

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestUpdatesLoseNothing(t *testing.T) {
	node, done := newNode(t), make(chan error)
	must(put(lab(node), "n", 0))
	for range 20 {
		go func() {
			done <- errOf(must(node.Space("lab")).Update(ctx, func(tx *Tx) error {
				notes := tx.Collection("notes")
				return notes.Put("n", must(As[int](notes.Get("n")))+1)
			}))
		}()
	}
	for range 20 {
		check(<-done)
	}
	equal(t, must(get(lab(node), "n")), int64(20))
}

func TestCloseDuringCalls(t *testing.T) {
	type row struct{ Text string }
	absent := must(lab(newNode(t)).AddFile(ctx, bytes.NewReader(make([]byte, 100_000))))
	for round := range 4 {
		node, text := newNode(t), strings.Repeat("x", 10_000)
		space := lab(node)
		check(errors.Join(node.Start(), EnsureTable[string, row](space, "notes", nil)))
		version := must(put(space, "a", row{text}))
		file := must(space.AddFile(ctx, strings.NewReader(text)))
		tx, watch := must(space.Begin(ctx, round%2 == 0)), must(space.Watch(WatchOptions{}))
		table := must(OpenTable[string, row](tx, "notes"))
		reader, blocked := must(space.OpenFile(ctx, file)), must(space.OpenFile(ctx, absent))
		kept := must(tx.Collection("notes").Get("a"))
		fails(t, space.SaveFile(brief(t), absent, t.TempDir()+"/a"), context.DeadlineExceeded)
		calls := []func() error{
			func() error { return errOf(tx.Collection("notes").Get("a")) },
			func() error { return errOf(table.Entry("a")) },
			func() error { return errOf(put(space, "b", row{})) },
			func() error { return errOf(get(space, "a")) },
			func() error { return errOf(watch.Next(ctx)) },
			func() error { return errOf(reader.ReadAt(make([]byte, 99), 5)) },
			func() error { return errOf(blocked.Read(make([]byte, 99))) },
			func() error { return errOf(space.AddFile(ctx, strings.NewReader(text))) },
			func() error { return space.Wait(ctx, version, 1) },
			func() error { return space.WaitFiles(ctx, version, 1) },
			func() (err error) {
				for _, failed := range table.All() {
					err = cmp.Or(err, failed)
				}
				return err
			},
		}
		done := make(chan error)
		for _, call := range slices.Repeat(calls, 2) {
			go func() {
				err := call()
				for ; err == nil || errors.Is(err, ErrTimeout); runtime.Gosched() {
					err = call()
				}
				done <- err
			}()
		}
		if time.Sleep(100 * time.Millisecond); round >= 2 {
			check(errors.Join(tx.Rollback(), watch.Close(), reader.Close(), blocked.Close()))
		}
		copied := *node
		check(copied.Close())
		for range 2 * len(calls) {
			fails(t, <-done, ErrClosed)
		}
		fails(t, errOf(tx.Commit()), ErrClosed)
		equal(t, must(As[row](kept, nil)), row{text})
	}
}

type callback func() error

func (fn callback) MarshalText() ([]byte, error) { return nil, fn() }

func TestUserCodeMayClose(t *testing.T) {
	node := newNode(t)
	space := lab(node)
	must(put(space, "a", 1))
	check(EnsureTable[string, struct{ A string }](space, "t", nil))
	tx, errs := must(space.Begin(ctx, true)), []error{}
	for _, err := range tx.Collection("notes").All() {
		errs = append(errs, err, tx.Rollback())
	}
	equal(t, errs, []error{nil, nil, ErrClosed, ErrClosed})
	tx = must(space.Begin(ctx, true))
	table := must(OpenTable[string, object](tx, "t"))
	fails(t, table.Put("a", object{"A": callback(tx.Rollback)}), ErrClosed)
	fails(t, errOf(put(space, "a", callback(node.Close))), ErrClosed)
}

func TestAbandonedHandlesAreFreed(t *testing.T) {
	space := lab(newNode(t))
	must(space.OpenFile(ctx, must(space.AddFile(ctx, strings.NewReader("a")))))
	check(must(space.Begin(ctx, true)).Collection("notes").Put("a", 1))
	for len(space.writer) > 0 {
		runtime.GC()
	}
	fails(t, errOf(get(space, "a")), ErrNotFound)
}

func TestReadsAllocateOnlyTheirResult(t *testing.T) {
	space, buffer := lab(newNode(t)), make([]byte, 100)
	must(put(space, "a", buffer))
	tx := must(space.Begin(ctx, false))
	notes := tx.Collection("notes")
	// The average is rounded down, and ten results share a block. Coverage prevents the inlining.
	if testing.CoverMode() == "" {
		equal(t, testing.AllocsPerRun(100, func() { must(notes.Get("a")) }), 0.0)
	}
	equal(t, testing.AllocsPerRun(100, func() { must(notes.AppendBytes(buffer[:0], "a")) }), 0.0)
	truncated := tx.Collection("notes\x00more")
	for range 2 {
		fails(t, errOf(truncated.Get("a")), ErrInvalid)
	}
	check(tx.Rollback())
	fails(t, errOf(notes.Get("a")), ErrClosed)
	fails(t, errOf(notes.AppendBytes(nil, "a")), ErrClosed)
}

func TestResultsAreIndependent(t *testing.T) {
	node, want := newNode(t), [][]byte{}
	space := lab(node)
	must(space.Update(ctx, func(tx *Tx) error {
		for size := range 2 * sharedBytesMax {
			want = append(want, bytes.Repeat([]byte{byte(size)}, size))
			check(tx.Collection("notes").Put(string(want[size]), want[size]))
		}
		return nil
	}))
	tx, got := must(space.Begin(ctx, false)), [][]byte{}
	notes := tx.Collection("notes")
	for _, key := range want {
		got = append(got, must(notes.Get(string(key))).([]byte))
	}
	check(errors.Join(tx.Rollback(), node.Close()))
	for _, result := range got {
		clear(result[len(result):cap(result)])
	}
	equal(t, got, want)
	equal(t, len(node.guards), 0)
}

func TestFailedUpdateHasNotCommitted(t *testing.T) {
	space := lab(newNode(t))
	fails(t, errOf(space.Update(ctx, func(tx *Tx) error {
		check(tx.Collection("notes").Put("k", 1))
		return errOf(tx.Commit())
	})), ErrState, "use Begin")
	fails(t, errOf(get(space, "k")), ErrNotFound)
}

func TestScanSeesWritesAhead(t *testing.T) {
	space, seen := lab(newNode(t)), ""
	for _, key := range []string{"a", "b", "c"} {
		must(put(space, key, 1))
	}
	must(space.Update(ctx, func(tx *Tx) error {
		notes := tx.Collection("notes")
		for item, err := range notes.All() {
			check(err)
			check(notes.Delete(item.Key))
			if seen += item.Key; item.Key == "a" {
				check(notes.Put("z", 1))
			}
		}
		return nil
	}))
	equal(t, seen, "abcz")
}
