// SPDX-License-Identifier: Apache-2.0

// Transactions that read and then write lose no update that bypasses the lock of their Space.

package meshsync

import "testing"

func TestClientLosesNoUpdate(t *testing.T) {
	folder := t.TempDir()
	startOwner(t, folder, "n")
	client := must(Open(folder, &Options{Client: true}))
	defer client.Close()
	space := must(client.Space("lab"))
	addOne := func(tx *Tx) error {
		notes := tx.Collection("notes")
		return notes.Put("n", must(notes.Get("n")).(int64)+1)
	}
	rivals := 3
	overtaken := func(tx *Tx) error {
		check(addOne(tx))
		if rivals--; rivals >= 0 {
			must(space.UpdateUnlocked(ctx, addOne))
		}
		return nil
	}
	stale := errOf(space.Update(ctx, overtaken))
	fails(t, stale, ErrConflict, "notes")
	fails(t, stale, ReasonStaleRead)
	fails(t, errOf(space.UpdateUnlocked(ctx, overtaken)), ReasonStaleRead)
	must(space.Transact(ctx, overtaken))
	equal(t, must(get(space, "n")), int64(5))
	create := func(tx *Tx) error { return tx.Collection("notes").PutIf("n", 0, Absent()) }
	fails(t, errOf(space.Transact(ctx, create)), ErrConflict, "exists")
}
