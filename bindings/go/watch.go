// SPDX-License-Identifier: Apache-2.0

// The change feed of a space, and the events of a node.

package meshsync

import (
	"cmp"
	"context"
	"iter"
	"time"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// A Cursor is a position in this node's change feed. It stays valid after a restart.
type Cursor string

// Beginning is the position before all changes.
const Beginning Cursor = "(beginning)"

func cursorOf(c *raw.Call, cursor *raw.Cursor) Cursor {
	text := &raw.Make[byte](c, 2*raw.CURSOR_BYTES_MAX)[0]
	c.CursorFormat(cursor, text)
	return cmp.Or(Cursor(raw.GoString(text)), Beginning)
}

// WatchOptions are the start and the filters of a watch. The zero value selects all new changes.
type WatchOptions struct {
	From       Cursor
	Collection string
	Prefix     string // Of the keys.
}

// An EventKind is the type of an event. After [EventOverflow], read the state again.
type EventKind int32

// An Event is one op of a change, or an event of the node.
type Event struct {
	Kind       EventKind
	Space      string
	Collection string // For a log message, the component.
	Path       []string
	Value      any    // The written value, which may have lost to a sibling, increment or message.
	LogLevel   int    // From 1 (error) to 4 (debug).
	Device     NodeID // The writer, or the peer that the event concerns.
	Local      bool
	Time       time.Time
	Version    Version
	Cursor     Cursor // Resumes a watch after this event.
}

// A Watch delivers events in order. A slow reader delays no writer.
type Watch struct {
	*guard
	handle  raw.Queue
	ofSpace bool
}

func (n *node) watch(space raw.Space, options WatchOptions) (*Watch, error) {
	var handle raw.Queue
	err := n.do(func(c *raw.Call) {
		feed := raw.FeedOptions{FromNow: int32(bit(options.From == "")),
			Log:        int32(bit(space == 0)),
			Collection: c.OrNull(options.Collection), Prefix: raw.Copy(c, options.Prefix)}
		if options.From != "" && options.From != Beginning {
			c.CursorParse(c.CString(string(options.From)), &feed.From)
		}
		c.QueueOpen(n.handle, space, &feed, &handle)
	})
	if err != nil {
		return nil, err
	}
	return &Watch{n.guard(func(c *raw.Call) { c.QueueClose(handle) }, nil), handle, space != 0}, nil
}

// Watch follows local and remote changes in causal order. In a client, it waits while the folder
// has no owner, and then continues without missing a change.
func (s *Space) Watch(options WatchOptions) (*Watch, error) {
	return s.node.watch(s.handle, options)
}

// Events follows connections, alarms and log messages. A client misses those around a change of
// owner.
func (n *Node) Events() (*Watch, error) { return n.watch(0, WatchOptions{}) }

// Next waits for the next event. If ctx ends first, no event is lost.
func (w *Watch) Next(ctx context.Context) (event Event, err error) {
	err = poll(ctx, w.do, func(c *raw.Call) {
		e := raw.New(c, raw.Event{})
		if !c.QueueNext(w.handle, waitSliceMs, e) {
			return
		}
		kind := EventKind(e.Type)
		// An overflow without a cursor has dropped only the node's events.
		if w.ofSpace && kind > EventOther && (kind != EventOverflow || e.Cursor.Len == 0) {
			c.Failf(raw.E_TIMEOUT, "") // Skip the node's events, which every queue has.
			return
		}
		event = Event{Kind: kind, Space: c.SpaceName(e.Space),
			Collection: raw.GoString(e.Collection),
			Path:       splitPath(c, e.Key), Value: copyValue(c, &e.Value), Device: nodeID(e.Device),
			Local: e.Local != 0, Time: hlcTime(e.Hlc), Version: versionOf(c, &e.Version),
			Cursor: cursorOf(c, &e.Cursor)}
		if kind == EventLog {
			event.LogLevel = int(e.Value.Integer)
		} else if kind == EventClear {
			event.Value = nil // An erasure carries internal data.
		}
	})
	return event, err
}

// All iterates over the events. It ends after an error, such as that of ctx or [ErrClosed].
func (w *Watch) All(ctx context.Context) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for {
			if event, err := w.Next(ctx); !yield(event, err) || err != nil {
				return
			}
		}
	}
}

// Close ends the watch, even while another goroutine waits for an event.
func (w *Watch) Close() error { return w.close() }
