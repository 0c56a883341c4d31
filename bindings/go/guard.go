// SPDX-License-Identifier: Apache-2.0

// Locking and cancellation. Handles are used, and borrowed memory is copied, only under the node's
// read lock or a guard's lock. Closing the node waits for all of them. The user's code never runs
// under a lock, so it may close anything at any time.

package meshsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// waitSliceMs is how long a wait may take to notice a cancellation. Results arrive without delay.
const waitSliceMs = 50

// unlocked runs calls that need no handle.
func unlocked(fn func(*raw.Call)) error {
	var c raw.Call
	defer c.Free()
	fn(&c)
	return failure(&c)
}

func (n *node) do(fn func(*raw.Call)) error {
	n.mu.RLock()
	defer n.mu.RUnlock()
	if n.handle == 0 {
		return ErrClosed
	}
	return unlocked(fn)
}

// A guard serializes the calls on a transaction, file or watch, and frees it once.
type guard struct {
	node *node
	// These may not refer to the guard, or it would never be finalized.
	free  func(*raw.Call) // Skipped if the node, and thus the handle, is closed.
	after func()          // Optional, and never skipped.

	mu     *sync.Mutex // The node refers to it, but must not keep the guard from being finalized.
	call   raw.Call
	closed bool
}

func (n *node) guard(free func(*raw.Call), after func()) *guard {
	g := &guard{node: n, free: free, after: after, mu: new(sync.Mutex)}
	n.guardsMu.Lock()
	n.guards[g.mu] = struct{}{}
	n.guardsMu.Unlock()
	runtime.SetFinalizer(g, func(g *guard) { go g.end(g.free) })
	return g
}

// stopGuards refuses new calls on all guards, and waits for the running ones. This spares each read
// the node's lock, whose counter all goroutines would share.
func (n *node) stopGuards() {
	n.closing.Store(true)
	n.guardsMu.Lock()
	locks := slices.Collect(maps.Keys(n.guards))
	n.guardsMu.Unlock()
	for _, mu := range locks {
		mu.Lock()
		//lint:ignore SA2001 Taking the lock is the wait.
		mu.Unlock()
	}
}

// lock must be followed by unlock. It returns nil if the handle is closed.
func (g *guard) lock() *raw.Call {
	g.mu.Lock()
	if g.closed || g.node.closing.Load() {
		return nil
	}
	g.call.Reset()
	return &g.call
}

func (g *guard) unlock() { g.mu.Unlock() }

func (g *guard) do(fn func(*raw.Call)) error {
	c := g.lock()
	defer g.unlock()
	if c == nil {
		return ErrClosed
	}
	fn(c)
	return failure(c)
}

// end makes the last call, which must free the handle.
func (g *guard) end(last func(*raw.Call)) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return ErrClosed
	}
	g.closed = true
	runtime.SetFinalizer(g, nil)
	g.node.guardsMu.Lock()
	delete(g.node.guards, g.mu)
	g.node.guardsMu.Unlock()
	g.call.Free()
	if g.after != nil {
		defer g.after()
	}
	return g.node.do(last)
}

func (g *guard) close() error { return g.end(g.free) }

// cancelFlag returns a flag for the callbacks in C, which is set when ctx ends or the node closes.
func (n *node) cancelFlag(ctx context.Context) (user *byte, release func()) {
	var flag atomic.Int32
	var pinner runtime.Pinner
	pinner.Pin(&flag)
	set := func() { flag.Store(1) }
	first, second := context.AfterFunc(ctx, set), context.AfterFunc(n.life, set)
	return (*byte)(unsafe.Pointer(&flag)), func() { first(); second(); pinner.Unpin() }
}

// cause replaces ErrCancelled with the reason for the cancellation.
func (n *node) cause(ctx context.Context, err error) error {
	if !errors.Is(err, ErrCancelled) {
		return err
	}
	return cmp.Or(ctx.Err(), context.Cause(n.life), err)
}

// interruptWith lets a flag cancel the calls of this goroutine, until the result is called.
func interruptWith(c *raw.Call, flag *byte) (end func()) {
	runtime.LockOSThread() // The handler belongs to the thread.
	c.SetInterrupt(raw.OnInterrupt, flag)
	return func() { c.SetInterrupt(nil, nil); runtime.UnlockOSThread() }
}

// interruptible runs long calls. Those that take content options must pass the given ones.
func (n *node) interruptible(ctx context.Context, fn func(*raw.Call, *raw.ContentOptions)) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	flag, release := n.cancelFlag(ctx)
	defer release()
	return n.cause(ctx, n.do(func(c *raw.Call) {
		defer interruptWith(c, flag)()
		fn(c, &raw.ContentOptions{Progress: raw.OnProgress, User: flag})
	}))
}

// explain adds what a wait still lacked to the error of an expired context.
func explain(err, reason error) error {
	if err != context.DeadlineExceeded || !errors.Is(reason, ErrTimeout) {
		return err
	}
	return expired(reason)
}

func expired(reason error) error {
	return &deadlineError{fmt.Sprintf("%v (%v)", reason, context.DeadlineExceeded)}
}

// poll repeats a call that waits for waitSliceMs, and releases the locks in between.
func poll(ctx context.Context, do func(func(*raw.Call)) error, fn func(*raw.Call)) error {
	var last error
	for ctx.Err() == nil {
		if last = do(fn); !errors.Is(last, ErrTimeout) {
			return last
		}
	}
	return explain(ctx.Err(), last)
}

// list collects items until a call reports the end.
func list[T any](n *node, at func(*raw.Call, uint32) T) (items []T, err error) {
	err = n.do(func(c *raw.Call) {
		for item := at(c, 0); c.OK(); item = at(c, uint32(len(items))) {
			items = append(items, item)
		}
		c.Catch(raw.E_END)
	})
	return items, err
}
