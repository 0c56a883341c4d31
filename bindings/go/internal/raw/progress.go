// SPDX-License-Identifier: Apache-2.0

// The only callbacks that run Go code. A file with an export may define nothing in C.

package raw

// extern int meshsync_go_workcopy(void *user, void *progress);
// extern int meshsync_go_entry(void *user, void *entry);
import "C"

import (
	"runtime/cgo"
	"unsafe"
)

// OnWorkcopy calls the func(*WorkcopyProgress) whose cgo.Handle is at its user pointer. That
// function must not panic, and returns true to cancel the call.
var OnWorkcopy unsafe.Pointer = C.meshsync_go_workcopy

//export meshsync_go_workcopy
func meshsync_go_workcopy(user, progress unsafe.Pointer) C.int {
	if (*cgo.Handle)(user).Value().(func(*WorkcopyProgress) bool)((*WorkcopyProgress)(progress)) {
		return 1
	}
	return 0
}

// OnEntry calls the func(*WorkcopyEntry) whose cgo.Handle is at its user pointer.
var OnEntry unsafe.Pointer = C.meshsync_go_entry

//export meshsync_go_entry
func meshsync_go_entry(user, entry unsafe.Pointer) C.int {
	(*cgo.Handle)(user).Value().(func(*WorkcopyEntry))((*WorkcopyEntry)(entry))
	return 0
}
