// SPDX-License-Identifier: Apache-2.0

// Transactions and snapshots.

package meshsync

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"iter"
	"math"
	"time"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// A snapshot can expire between its opening and its hold, if snapshot_ms_max is tiny.
const holdTriesMax = 16

// A Tx is a snapshot, or a set of writes that become visible atomically on every node. A snapshot
// never expires, and the store grows while it is open. A writable Tx sees the state at its first
// read, with its own writes. Once its context has ended, scans and the commit fail.
type Tx struct {
	*guard
	*txHandles
	ctx     context.Context
	space   *Space
	managed bool // Update commits it.
}

type txHandles struct {
	txn      raw.Txn
	snapshot raw.Snapshot
	tables   map[string]*table
	releases bool // The snapshot accumulates decrypted pages or rewound values.
	mass     uint64
}

func (h *txHandles) freeAll(c *raw.Call) {
	for _, table := range h.tables {
		c.TableClose(table.handle)
	}
	c.SnapshotClose(h.snapshot)
	c.TxnAbort(h.txn)
}

func (h *txHandles) hold(c *raw.Call, open func(*raw.Snapshot) bool) {
	for try := 1; open(&h.snapshot) && !c.SnapshotHold(h.snapshot); try++ {
		c.SnapshotClose(h.snapshot)
		if h.snapshot = 0; try < holdTriesMax {
			c.Catch(raw.E_EXPIRED)
		}
	}
}

// reader returns the snapshot for the next read.
func (h *txHandles) reader(c *raw.Call) raw.Snapshot {
	snapshot := h.snapshot
	if h.txn != 0 {
		out := raw.New(c, snapshot)
		c.TxnSnapshot(h.txn, out)
		snapshot = *out
	}
	if h.releases {
		c.SnapshotRelease(snapshot)
	}
	return snapshot
}

func (h *txHandles) writer(c *raw.Call) raw.Txn {
	if h.txn == 0 {
		c.Failf(raw.E_READ_ONLY, "the transaction is read-only; write in Space.Update")
	}
	return h.txn
}

func (s *Space) begin(ctx context.Context, writable bool, attempt uint64, unlock func()) (*Tx, error) {
	h := &txHandles{releases: s.node.encrypted}
	tx := &Tx{s.node.guard(h.freeAll, unlock), h, ctx, s, false}
	err := cmp.Or(ctx.Err(), tx.do(func(c *raw.Call) {
		if writable {
			c.TxnBeginChecked(s.handle, attempt, &h.txn)
		} else {
			h.hold(c, func(out *raw.Snapshot) bool { return c.SnapshotOpen(s.handle, out) })
		}
	}))
	if err != nil {
		tx.close()
		return nil, err
	}
	return tx, nil
}

// Begin starts a transaction, which must end with [Tx.Commit] or [Tx.Rollback]. A writable one
// waits for the previous one of this Space to end. It does not hold back other processes: its commit
// fails with [ErrConflict] if a change from this node or a peer has touched what it read.
// [Space.Transact] retries in that case.
func (s *Space) Begin(ctx context.Context, writable bool) (*Tx, error) {
	if !writable {
		return s.begin(ctx, false, 0, nil)
	}
	return s.beginLocked(ctx, 0)
}

func (s *Space) beginLocked(ctx context.Context, attempt uint64) (*Tx, error) {
	select {
	case s.writer <- struct{}{}:
		return s.begin(ctx, true, attempt, func() { <-s.writer })
	case <-ctx.Done():
		if len(s.writer) == 0 {
			return nil, ctx.Err()
		}
		const busy = "another write transaction of this space is open; end it first"
		return nil, explain(ctx.Err(), &Error{Code: ErrTimeout, Message: busy})
	case <-s.node.life.Done():
		return nil, ErrClosed
	}
}

// BeginAt opens a snapshot at a tag, at a time such as "2026-07-01T12:00Z", or at a [Version].
func (s *Space) BeginAt(ctx context.Context, at string) (*Tx, error) {
	h := &txHandles{releases: true}
	err := s.node.interruptible(ctx, func(c *raw.Call, _ *raw.ContentOptions) {
		text := c.CString(at)
		h.hold(c, func(out *raw.Snapshot) bool { return c.SnapshotOpenAt(s.handle, text, out) })
	})
	if err != nil {
		return nil, err
	}
	return &Tx{s.node.guard(h.freeAll, nil), h, ctx, s, false}, nil
}

// View runs fn on a snapshot of the current state.
func (s *Space) View(ctx context.Context, fn func(*Tx) error) error {
	tx, err := s.Begin(ctx, false)
	if err != nil {
		return err
	}
	defer tx.close()
	return fn(tx)
}

// Update runs fn in a writable transaction from [Space.Begin], and commits unless fn fails.
func (s *Space) Update(ctx context.Context, fn func(*Tx) error) (Version, error) {
	tx, err := s.Begin(ctx, true)
	if err != nil {
		return "", err
	}
	return tx.run(fn)
}

// Transact is like [Space.Update], but runs fn again if a change has touched what it read,
// so fn should change nothing outside the transaction. A failed [Condition] is not retried.
func (s *Space) Transact(ctx context.Context, fn func(*Tx) error) (Version, error) {
	for attempt := uint64(1); ; {
		tx, err := s.beginLocked(ctx, attempt)
		if err != nil {
			return "", err
		}
		var own error
		version, err := tx.run(func(tx *Tx) error { own = fn(tx); return own })
		if own != nil || !errors.Is(err, ErrConflict) {
			return version, err
		}
		var reason Reason
		errors.As(err, &reason)
		next := func(c *raw.Call) { attempt = uint64(c.TxnRetryFor(attempt, int32(reason))) }
		if unlocked(next) != nil || attempt == 0 {
			return "", err
		}
	}
}

// UpdateUnlocked is like [Space.Update], but overlaps with other transactions, whose commits then
// share disk syncs. If fn reads, they can make it fail with [ErrConflict].
func (s *Space) UpdateUnlocked(ctx context.Context, fn func(*Tx) error) (Version, error) {
	tx, err := s.begin(ctx, true, 0, nil)
	if err != nil {
		return "", err
	}
	return tx.run(fn)
}

func (tx *Tx) run(fn func(*Tx) error) (Version, error) {
	defer tx.close()
	tx.managed = true
	if err := fn(tx); err != nil {
		return "", err
	}
	return tx.commit()
}

// Commit makes the writes durable on this node. It ends the transaction, even if it fails. To wait
// for peers, call [Space.Wait]. Within [Space.Update], it only returns [ErrState].
func (tx *Tx) Commit() (Version, error) {
	if tx.managed {
		const message = "Update commits when its function returns nil; to call Commit, use Begin"
		return "", &Error{Code: ErrState, Message: message}
	}
	return tx.commit()
}

func (tx *Tx) commit() (version Version, err error) {
	if err := tx.ctx.Err(); err != nil {
		return "", cmp.Or(tx.close(), err)
	}
	err = tx.end(func(c *raw.Call) {
		var token raw.Token
		if c.TxnCommit(tx.writer(c), &raw.CommitOptions{Mass: tx.mass}, &token) && token.Len == 0 {
			c.SpaceVersion(tx.space.handle, &token) // Nothing was written.
		}
		version, tx.txn = versionOf(c, &token), 0
		tx.freeAll(c)
	})
	return version, err
}

// Rollback ends the transaction, and discards its writes. It may be deferred before a commit.
func (tx *Tx) Rollback() error { return tx.close() }

// Forever is a time to live that overrides the collection's policy, and never ends.
const Forever time.Duration = math.MaxInt64

// SetTTL sets the time to live of the values that are put from now on.
func (tx *Tx) SetTTL(ttl time.Duration) error {
	return tx.do(func(c *raw.Call) {
		ms := uint64((ttl-1)/time.Millisecond + 1)
		if ttl == Forever {
			ms = math.MaxUint64
		} else if ttl <= 0 {
			c.Failf(raw.E_INVALID, "a time to live must be positive, or Forever")
		}
		c.TxnSetTtl(tx.writer(c), ms)
	})
}

// Explain records a commit message in the history.
func (tx *Tx) Explain(why string) error {
	return tx.do(func(c *raw.Call) {
		c.TxnExplain(tx.writer(c), &raw.Lineage{Why: c.CString(why)})
	})
}

// AllowMassDelete overrides the collections' delete guards.
func (tx *Tx) AllowMassDelete() error {
	return tx.do(func(c *raw.Call) { tx.writer(c); tx.mass = 1 })
}

// A State identifies the data that a transaction reads, without its own writes.
type State struct {
	Version Version
	Digest  string // Equal on nodes with the same changes and the same data.
	Cursor  Cursor // A watch from here delivers exactly the changes that the state lacks.
}

// State returns the state of a transaction. For an earlier version, it gives [ErrUnsupported].
func (tx *Tx) State() (state State, err error) {
	err = tx.do(func(c *raw.Call) {
		var info raw.SnapshotInfo
		var cursor raw.Cursor
		if c.SnapshotGetInfo(tx.reader(c), &info) && c.SnapshotCursor(tx.reader(c), &cursor) {
			digest := hex.EncodeToString(info.Digest[:])
			state = State{versionOf(c, &info.Version), digest, cursorOf(c, &cursor)}
		}
	})
	return state, err
}

// A Conflict is a path that has several siblings; see [Collection.Entry].
type Conflict struct {
	Collection string
	Path       []string
}

// Conflicts iterates over the conflicts of the space.
func (tx *Tx) Conflicts() iter.Seq2[Conflict, error] {
	open := func(c *raw.Call, out *raw.Scan) { c.ConflictsOpen(tx.reader(c), out) }
	return iterate(tx, open, func(c *raw.Call, scan raw.Scan) (Conflict, bool) {
		var entry raw.Entry
		more := c.ScanNext(scan, &entry)
		return Conflict{c.ScanCollection(scan), splitPath(c, entry.Key)}, more
	})
}

// iterate yields each step without the lock. A step reports whether the scan can continue.
func iterate[T any](
	tx *Tx, open func(*raw.Call, *raw.Scan), step func(*raw.Call, raw.Scan) (T, bool),
) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var scan raw.Scan
		var item T
		var more bool
		defer tx.do(func(c *raw.Call) { c.ScanClose(scan) })
		next := func(c *raw.Call) {
			if tx.reader(c); scan == 0 {
				open(c, &scan)
			}
			if c.OK() {
				item, more = step(c, scan)
			}
		}
		for {
			item, more = *new(T), false
			err := tx.ctx.Err()
			if err == nil {
				err = tx.do(next)
			}
			if errors.Is(err, ErrEnd) || !yield(item, err) || !more {
				return
			}
		}
	}
}
