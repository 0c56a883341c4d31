// SPDX-License-Identifier: Apache-2.0

// Package raw declares the C functions as methods of [Call].
package raw

/*
#cgo pkg-config: meshsync-ml
#include <stdlib.h>
#include <string.h>
#include <meshsync/meshsync.h>

int32_t meshsync_go_interrupt(void *flag)
{
    return __atomic_load_n((int32_t *)flag, __ATOMIC_RELAXED);
}

int32_t meshsync_go_progress(void *flag, const meshsync_content_progress *progress)
{
    return meshsync_go_interrupt(flag);
}

int32_t meshsync_go_permille(void *flag, uint32_t permille)
{
    return meshsync_go_interrupt(flag);
}

meshsync_status meshsync_go_secret(void *user, int32_t purpose, uint8_t *out, size_t *len,
                                   meshsync_error *error)
{
    const meshsync_bytes *secret = user;
    memcpy(out, secret->data, secret->len);
    *len = secret->len;
    return MESHSYNC_OK;
}

static void meshsync_go_get_key(uintptr_t snapshot, char *collection, _GoString_ key,
                                uintptr_t entry, char *error, int32_t *status)
{
    const meshsync_bytes part = {(const uint8_t *)_GoStringPtr(key), _GoStringLen(key)};
    *status = meshsync_get((meshsync_snapshot *)snapshot, collection, &(meshsync_path){&part, 1},
                           (meshsync_entry *)entry, (meshsync_error *)error);
}
*/
import "C"

import (
	"fmt"
	"strings"
	"unsafe"
)

// Callbacks in C. The first three cancel a call once the int32 at their user pointer is set. The
// last supplies the Bytes at its user pointer.
var (
	OnInterrupt unsafe.Pointer = C.meshsync_go_interrupt
	OnProgress  unsafe.Pointer = C.meshsync_go_progress
	OnPermille  unsafe.Pointer = C.meshsync_go_permille
	OnSecret    unsafe.Pointer = C.meshsync_go_secret
)

// blockBytes holds the arguments of most calls.
const blockBytes = 4096

// A Call is a sequence of C calls. After a failure, it skips the functions that return a status.
// It copies arguments to C memory, because the structs that C receives may not point to Go memory.
type Call struct {
	Status, Errno, Reason int32
	Message               string
	Warnings              []string

	failure Error
	blocks  []unsafe.Pointer
	spare   []byte
}

// OK reports whether nothing has failed.
func (c *Call) OK() bool { return c.Status == 0 }

// Reason returns the enum meshsync_reason of the error.
func (e *Error) Reason() int32 {
	return int32(C.meshsync_error_reason((*C.meshsync_error)(unsafe.Pointer(e))))
}

func (c *Call) check(status int32) bool {
	if status != 0 {
		c.Status, c.Errno = status, c.failure.SystemErrno
		c.Reason = c.failure.Reason()
		c.Message = GoString(&c.failure.Message[0])
		c.failure = Error{}
	}
	return status == 0
}

// Failf records a failure, unless there is one already.
func (c *Call) Failf(status int32, format string, args ...any) {
	if c.OK() {
		c.Status, c.Errno, c.Reason, c.Message = status, 0, 0, fmt.Sprintf(format, args...)
	}
}

// Catch clears a failure with this status, and reports whether there was one.
func (c *Call) Catch(status int32) bool {
	caught := c.Status == status
	if caught {
		c.Status = 0
	}
	return caught
}

// Reset clears the failure and invalidates all allocations. It keeps one small block.
func (c *Call) Reset() {
	c.Status = 0
	if len(c.blocks) == 1 {
		c.spare = unsafe.Slice((*byte)(c.blocks[0]), blockBytes)
	} else {
		c.Free()
	}
}

// Free releases all memory.
func (c *Call) Free() {
	blocks := c.blocks
	c.blocks, c.spare = nil, nil
	for _, block := range blocks {
		C.free(block)
	}
}

func (c *Call) alloc(size int) unsafe.Pointer {
	size = size&^7 + 8 // This aligns the next allocation, and terminates a text.
	for next := blockBytes; size > len(c.spare); next = size {
		block := C.malloc(C.size_t(next))
		c.blocks, c.spare = append(c.blocks, block), unsafe.Slice((*byte)(block), next)
	}
	taken := c.spare[:size]
	c.spare = c.spare[size:]
	clear(taken)
	return unsafe.Pointer(&taken[0])
}

// Make allocates zeroed items in C memory.
func Make[T any](c *Call, count int) []T {
	var item *T
	return unsafe.Slice((*T)(c.alloc(count*int(unsafe.Sizeof(*item)))), count)
}

// New copies an item to C memory.
func New[T any](c *Call, item T) *T {
	copied := (*T)(c.alloc(int(unsafe.Sizeof(item))))
	*copied = item
	return copied
}

// Copy copies bytes to C memory, and appends a zero.
func Copy[T ~string | ~[]byte](c *Call, data T) Bytes {
	copied := Bytes{(*byte)(c.alloc(len(data))), len(data)}
	copy(copied.Borrow(), data)
	return copied
}

// CString copies a text to C memory.
func (c *Call) CString(text string) *byte {
	if strings.IndexByte(text, 0) >= 0 {
		c.Failf(C.MESHSYNC_E_INVALID, "a name or text contains a zero byte; remove it")
	}
	return Copy(c, text).Data
}

// OrNull is like CString, but gives NULL for an empty text.
func (c *Call) OrNull(text string) *byte {
	if text == "" {
		return nil
	}
	return c.CString(text)
}

// GetKey is Get for a path of one part. C builds the path on its stack, so the name and the key may
// stay in Go memory, and cgo has no pointers to check. A result would cost two stack lookups.
func (c *Call) GetKey(snapshot Snapshot, collection *byte, key string) *Entry {
	entry := c.alloc(int(unsafe.Sizeof(Entry{})))
	if c.OK() {
		C.meshsync_go_get_key(C.uintptr_t(snapshot), (*C.char)(unsafe.Pointer(collection)), key,
			C.uintptr_t(uintptr(entry)), (*C.char)(unsafe.Pointer(&c.failure)),
			(*C.int32_t)(&c.Status))
		c.check(c.Status)
	}
	return (*Entry)(entry)
}

// GoString copies a zero-terminated text, which may be NULL.
func GoString(text *byte) string { return C.GoString((*C.char)(unsafe.Pointer(text))) }

// Borrow returns the bytes without copying them. They must not reach the user.
func (b Bytes) Borrow() []byte { return unsafe.Slice(b.Data, b.Len) }

// Clone copies the bytes to Go memory. The result is never nil.
func (b Bytes) Clone() []byte {
	borrowed := b.Borrow()
	copied := make([]byte, len(borrowed))
	copy(copied, borrowed)
	return copied
}

// String copies the bytes to Go memory.
func (b Bytes) String() string { return string(b.Borrow()) }
