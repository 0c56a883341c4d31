// SPDX-License-Identifier: Apache-2.0

// Collections of registers, counters, sets and maps.

package meshsync

import (
	"iter"
	"slices"
	"time"
	"unsafe"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// A Type is the type of a collection.
type Type int32

// The types hold one value, counter, add-wins set or nested map per key.
const (
	Registers Type = raw.REGISTER
	Counters  Type = raw.COUNTER
	Sets      Type = raw.SET
	Maps      Type = raw.MAP
)

// A View selects which of several concurrent values a read returns.
type View int32

// The views. MultiValue reads like LastWriter, and is for programs that examine all siblings.
const (
	LastWriter View = raw.VIEW_LWW
	MultiValue View = raw.VIEW_MV
	Largest    View = raw.VIEW_MAX
	Smallest   View = raw.VIEW_MIN
)

// EnsureCollection creates a collection, unless it exists with this type.
func (s *Space) EnsureCollection(name string, kind Type) error {
	return s.EnsureCollectionWithView(name, kind, LastWriter)
}

// EnsureCollectionWithView also selects the view. An existing collection keeps its own.
func (s *Space) EnsureCollectionWithView(name string, kind Type, view View) error {
	return s.node.do(func(c *raw.Call) {
		c.CollectionEnsure(s.handle, c.CString(name), int32(kind), int32(view), nil, 0)
	})
}

// Collections lists the names of the collections and tables.
func (s *Space) Collections() ([]string, error) {
	return list(s.node, func(c *raw.Call, index uint32) string {
		var info raw.CollectionInfo
		c.CollectionAt(s.handle, index, &info)
		return raw.GoString(&info.Name[0])
	})
}

// A Collection is a collection within a transaction, or one of its maps or sets.
type Collection struct {
	tx     *Tx
	name   string
	below  []string
	exists bool
	cName  *byte // The name with a final zero, in Go memory. The first read sets it.
	copies copies
}

// Collection returns a collection. If it is missing, its methods return [ErrNoCollection].
func (tx *Tx) Collection(name string) *Collection { return &Collection{tx: tx, name: name} }

// At returns the map or set at a path, like a nested bucket. Its keys are the fields or elements.
func (b *Collection) At(path ...string) *Collection {
	return &Collection{tx: b.tx, name: b.name, below: slices.Concat(b.below, path)}
}

func joinPath(c *raw.Call, below []string, more ...string) *raw.Path {
	parts := raw.Make[raw.Bytes](c, len(below)+len(more))
	for i, part := range below {
		parts[i] = raw.Copy(c, part)
	}
	for i, part := range more {
		parts[len(below)+i] = raw.Copy(c, part)
	}
	return raw.New(c, raw.Path{Parts: unsafe.SliceData(parts), PartsCount: len(parts)})
}

func splitPath(c *raw.Call, encoded raw.Bytes) (path []string) {
	if c.OK() && encoded.Len > 0 {
		part, size := raw.Make[byte](c, raw.PATH_BYTES_MAX), raw.New(c, 0)
		for c.EntryPart(encoded, uint32(len(path)), &part[0], size) {
			path = append(path, string(part[:*size]))
		}
		c.Catch(raw.E_END)
	}
	return path
}

// required takes "not found" to mean the collection.
func (b *Collection) required(c *raw.Call) {
	if c.Catch(raw.E_NOT_FOUND) {
		c.Failf(int32(ErrNoCollection),
			"no collection %q; create it, or wait for it, before the transaction begins", b.name)
	}
}

// missing clears and reports a missing key. The library has one status for keys and collections.
func (b *Collection) missing(c *raw.Call) bool {
	if !c.Catch(raw.E_NOT_FOUND) {
		return false
	}
	if !b.exists {
		var scan raw.Scan
		b.open(c, Range{}, &scan)
		c.ScanClose(scan)
		b.exists = c.OK()
	}
	return b.exists
}

func (b *Collection) find(c *raw.Call, snapshot raw.Snapshot, key string) *raw.Entry {
	if len(b.below) == 0 {
		if b.cName == nil {
			if c.CString(b.name); c.OK() { // This refuses a zero within the name.
				b.cName = unsafe.StringData(b.name + "\x00")
			}
		}
		return c.GetKey(snapshot, b.cName, key)
	}
	entry := &raw.Make[raw.Entry](c, 1)[0]
	c.Get(snapshot, c.CString(b.name), joinPath(c, b.below, key), entry)
	return entry
}

// The kinds of an entry.
const entryValue, entryNested = 0, 3

func viewed(c *raw.Call, entry *raw.Entry) any {
	if entry.Kind == entryNested {
		return Nested{}
	}
	return copyValue(c, &entry.Value)
}

// Get reads a register, a counter or a map field, or returns [ErrNotFound]. [As] lists the types of
// the result, and converts it.
func (b *Collection) Get(key string) (value any, err error) {
	// Keep this small enough to be inlined, so that the interface can stay on the caller's stack.
	if data := b.get(key, &value, &err); data != nil {
		value = data
	}
	return
}

// get returns plain bytes, and stores any other result.
func (b *Collection) get(key string, value *any, err *error) []byte {
	c := b.tx.lock()
	defer b.tx.unlock()
	if c == nil {
		*err = ErrClosed
		return nil
	}
	if entry := b.read(c, key); c.OK() {
		if isPlainBytes(entry) {
			return b.copies.clone(entry.Value.Bytes)
		}
		*value = viewed(c, entry)
	}
	*err = failure(c)
	return nil
}

func isPlainBytes(entry *raw.Entry) bool {
	return entry.Value.Type == raw.VALUE_BYTES && entry.SiblingsCount == 1
}

// Small copies share a block, whose size bounds the memory that one retained result keeps alive.
const copiesBlockBytes, sharedBytesMax = 1024, 128

// copies allocates the results of Get.
type copies struct {
	spare []byte
	total int
}

// clone starts to share once it has copied a block's worth, so that a few reads waste no memory.
func (s *copies) clone(from raw.Bytes) []byte {
	size := from.Len
	if size == 0 || size > sharedBytesMax {
		return from.Clone()
	}
	if size > len(s.spare) {
		if s.total < copiesBlockBytes {
			s.total += size
			return from.Clone()
		}
		s.spare = make([]byte, copiesBlockBytes)
	}
	copied := s.spare[:size:size] // An append must not reach the next result.
	s.spare = s.spare[size:]
	copy(copied, from.Borrow())
	return copied
}

// AppendBytes appends a []byte value to out. With a reused buffer, it allocates no memory.
func (b *Collection) AppendBytes(out []byte, key string) ([]byte, error) {
	c := b.tx.lock()
	defer b.tx.unlock()
	if c == nil {
		return out, ErrClosed
	}
	entry := b.read(c, key)
	if !c.OK() {
		return out, failure(c)
	}
	if isPlainBytes(entry) {
		return append(out, entry.Value.Bytes.Borrow()...), nil
	}
	data, ok := viewed(c, entry).([]byte)
	if !ok {
		c.Failf(raw.E_TYPE, "the key %q holds no []byte; read it with Get", key)
	}
	return append(out, data...), failure(c)
}

// read finds a key that must exist.
func (b *Collection) read(c *raw.Call, key string) *raw.Entry {
	entry := b.find(c, b.tx.reader(c), key)
	if !c.OK() && b.missing(c) {
		c.Failf(raw.E_NOT_FOUND, "no key %q in %q", key, b.name)
	}
	return entry
}

// HasElement reports whether a set has an element.
func (b *Collection) HasElement(key, element string) (found bool, err error) {
	err = b.tx.do(func(c *raw.Call) {
		found = c.SetContains(b.tx.reader(c), b.top(c), raw.Copy(c, key), raw.Copy(c, element))
		b.missing(c)
	})
	return found, err
}

// top returns the name for a function that takes no path.
func (b *Collection) top(c *raw.Call) *byte {
	if len(b.below) > 0 {
		c.Failf(raw.E_INVALID, "this method applies to a whole collection; call it without At")
	}
	return c.CString(b.name)
}

// Count counts the keys of a whole collection, which reads all of them.
func (b *Collection) Count() (int, error) {
	var count uint64
	err := b.tx.do(func(c *raw.Call) {
		c.SnapshotCount(b.tx.reader(c), b.top(c), &count)
		b.required(c)
	})
	return int(count), err
}

// A Sibling is one of the concurrent values at a path.
type Sibling[T any] struct {
	Value  T
	Device NodeID
	Time   time.Time
}

// An Entry is all values at a path: none if it is absent, and several in a conflict.
type Entry[T any] struct {
	Siblings []Sibling[T] // The last writer comes last.
	context  string
}

// A Condition restricts a write. It is checked against this node's state, and if it does not hold,
// the write or the commit returns [ErrConflict]. The zero value always holds.
type Condition struct {
	kind    int32
	context string
}

// Absent writes only if the path holds no data.
func Absent() Condition { return Condition{kind: raw.IF_ABSENT} }

// Unchanged writes only if the path still holds exactly these siblings (compare and swap).
func (e Entry[T]) Unchanged() Condition { return Condition{raw.IF_CONTEXT, e.context} }

// Superseding always writes, but supersedes only these siblings.
func (e Entry[T]) Superseding() Condition { return Condition{raw.WITH_CONTEXT, e.context} }

func (when Condition) raw(c *raw.Call) *raw.Condition {
	return raw.New(c, raw.Condition{Kind: when.kind, Context: raw.Copy(c, when.context)})
}

// Entry reads all concurrent values of a register or a map field.
func (b *Collection) Entry(key string) (entry Entry[any], err error) {
	err = b.tx.do(func(c *raw.Call) {
		snapshot := b.tx.reader(c)
		found := b.find(c, snapshot, key)
		if found.Value.Reserved == raw.MERGE_MISSING {
			c.Catch(raw.E_UNSUPPORTED) // The siblings need no merge function.
		}
		if entry.context = found.Context.String(); b.missing(c) {
			return
		}
		if found.Kind != entryValue {
			c.Failf(raw.E_TYPE, "a counter, set, map or row stored by column has no siblings")
		}
		var one raw.Sibling
		for c.SiblingAt(snapshot, uint32(len(entry.Siblings)), &one) {
			sibling := Sibling[any]{copyValue(c, &one.Value), nodeID(one.Device), hlcTime(one.Hlc)}
			entry.Siblings = append(entry.Siblings, sibling)
		}
		c.Catch(raw.E_END)
	})
	return entry, err
}

// A Range selects keys. Empty fields do not restrict it. For a table, see [Table.Key].
type Range struct {
	Prefix     string
	From       string // The first key, in scan order.
	Until      string // The key before which the scan stops, in scan order.
	Descending bool
}

// An Item is a key with its value or row.
type Item[K, V any] struct {
	Key   K
	Value V
}

func (b *Collection) open(c *raw.Call, keys Range, out *raw.Scan) {
	options := raw.ScanOptions{Below: *joinPath(c, b.below), Prefix: raw.Copy(c, keys.Prefix),
		From: raw.Copy(c, keys.From), Until: raw.Copy(c, keys.Until)}
	if keys.Descending {
		options.Direction = raw.DESCENDING
	}
	c.ScanOpen(b.tx.reader(c), c.CString(b.name), &options, out)
	b.required(c)
}

// All iterates over all keys in order.
func (b *Collection) All() iter.Seq2[Item[string, any], error] { return b.Scan(Range{}) }

// Scan iterates over a range. It continues after an unreadable value, and ends after other errors.
func (b *Collection) Scan(keys Range) iter.Seq2[Item[string, any], error] {
	open := func(c *raw.Call, out *raw.Scan) { b.open(c, keys, out) }
	step := func(c *raw.Call, scan raw.Scan) (item Item[string, any], more bool) {
		entry := raw.New(c, raw.Entry{})
		more = c.ScanNext(scan, entry)
		if path := splitPath(c, entry.Key); c.OK() {
			item.Key, item.Value = path[len(b.below)], viewed(c, entry)
		}
		return item, more
	}
	return iterate(b.tx, open, step)
}

func (b *Collection) write(fn func(*raw.Call, raw.Txn)) error {
	return b.tx.do(func(c *raw.Call) {
		fn(c, b.tx.writer(c))
		b.required(c)
	})
}

// Put sets a register or a map field. Structs, maps, slices and times are stored as [Msgpack].
func (b *Collection) Put(key string, value any) error { return b.PutIf(key, value, Condition{}) }

// PutIf sets a register or a map field under a condition.
func (b *Collection) PutIf(key string, value any, when Condition) error {
	value, err := storableBy(b.tx.space.node.encode, value)
	if err != nil {
		return err
	}
	return b.write(func(c *raw.Call, txn raw.Txn) {
		c.TxnPut(txn, c.CString(b.name), joinPath(c, b.below, key), rawValue(c, value), when.raw(c))
	})
}

// Delete deletes a key or a map field, with all that lies below it.
func (b *Collection) Delete(key string) error { return b.DeleteIf(key, Condition{}) }

// DeleteIf deletes a key or a map field under a condition.
func (b *Collection) DeleteIf(key string, when Condition) error {
	return b.write(func(c *raw.Call, txn raw.Txn) {
		c.TxnDelete(txn, c.CString(b.name), joinPath(c, b.below, key), when.raw(c))
	})
}

// Add adds to a counter, which may be a map field.
func (b *Collection) Add(key string, delta int64) error {
	return b.write(func(c *raw.Call, txn raw.Txn) {
		c.TxnAdd(txn, c.CString(b.name), joinPath(c, b.below, key), delta)
	})
}

// Touch creates an empty map or set.
func (b *Collection) Touch(key string) error {
	return b.write(func(c *raw.Call, txn raw.Txn) {
		c.TxnTouch(txn, c.CString(b.name), joinPath(c, b.below, key))
	})
}

// AddElement adds an element to a set.
func (b *Collection) AddElement(key, element string) error {
	return b.write(func(c *raw.Call, txn raw.Txn) {
		c.TxnSetAdd(txn, b.top(c), raw.Copy(c, key), raw.Copy(c, element))
	})
}

// RemoveElement removes an element from a set. A concurrent addition wins.
func (b *Collection) RemoveElement(key, element string) error {
	return b.write(func(c *raw.Call, txn raw.Txn) {
		c.TxnSetRemove(txn, b.top(c), raw.Copy(c, key), raw.Copy(c, element))
	})
}
