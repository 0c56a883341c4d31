// SPDX-License-Identifier: Apache-2.0

// Errors, and their conversion from C.

package meshsync

import (
	"context"
	"fmt"
	"strings"
	"syscall"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// A Code is the cause of an error. Test for it with [errors.Is].
type Code int32

// These codes come from this package, and the others from the C library.
const (
	ErrClosed       Code = 1 // The node, transaction, file or watch is closed.
	ErrNoCollection Code = 2 // The collection or table is missing. A missing key is ErrNotFound.
)

func (code Code) Error() string {
	switch code {
	case ErrClosed:
		return "meshsync: the node, transaction, file or watch is closed"
	case ErrNoCollection:
		return "meshsync: no such collection"
	}
	var c raw.Call
	return "meshsync: " + c.Strerror(int32(code))
}

// A Reason tells apart errors with the same [Code]. Test for it with [errors.Is], and never search
// a message, whose wording may change.
type Reason int32

func (reason Reason) Error() string {
	var c raw.Call
	return "meshsync: " + c.ReasonName(int32(reason))
}

// An Error describes a failure.
type Error struct {
	Code    Code
	Errno   syscall.Errno // The system's error, or 0.
	Message string
	Reason  Reason // ReasonNone if the code is all that is known.
}

func (e *Error) Error() string {
	if e.Message == "" {
		return e.Code.Error()
	}
	return "meshsync: " + e.Message
}

// Unwrap returns the code, the system's error and the reason.
func (e *Error) Unwrap() []error {
	causes := []error{e.Code}
	if e.Errno != 0 {
		causes = append(causes, e.Errno)
	}
	if e.Reason != ReasonNone {
		causes = append(causes, e.Reason)
	}
	return causes
}

// A deadlineError is [context.DeadlineExceeded] with a reason. [os.IsTimeout] also accepts it.
type deadlineError struct{ message string }

func (e *deadlineError) Error() string { return e.message }
func (e *deadlineError) Unwrap() error { return context.DeadlineExceeded }
func (e *deadlineError) Timeout() bool { return true }

// remedies names those of this package and meshnode in place of those of the C API.
var remedies = strings.NewReplacer(
	"meshsync_options.secret", "Options.Secret",
	"meshsync_encrypt()", "'meshnode encrypt', or open it without a secret",
	"meshsync_key_protect()", "'meshnode key protect', or open it without a secret",
	"call meshsync_snapshot_release(), or raise pinned_bytes_max",
	"raise pinned_bytes_max in Options.Settings",
	"(set widen to change it)", "(set TableOptions.Widen to change it)",
	"; leave it out or drop the table",
	"; match the table with a tag such as `meshsync:\"name,type\"`, or call Space.DropTable",
	": leave out the key, or choose", ": use string as the key type, or choose",
	"or proceed anyway", "or set TagOptions.Anyway",
	": add it to the schema", ": add it with EnsureTable",
	": open it with a schema", ": create it with EnsureTable",
	": commit with the option mass", ": use AllowMassDelete of Tx or DropOptions",
	"only an update of one cell can", "only UpdateIf of one cell can",
	// Put keeps the row's other cells, so it cannot replace a value that is unreadable.
	": replace it or delete it", ": delete it first",
	": overwrite or delete it", ": delete it",
	": write it again", ": delete it, and write it again",
)

func failure(c *raw.Call) error {
	if c.OK() {
		return nil
	}
	return &Error{Code(c.Status), syscall.Errno(c.Errno), remedies.Replace(c.Message), Reason(c.Reason)}
}

// within names the key, column or field in which fn fails.
func within(c *raw.Call, kind string, name any, fn func()) {
	if !c.OK() {
		return
	}
	if fn(); !c.OK() {
		locate(c, kind, fmt.Sprint(name))
	}
}

// locate is within for a step that has already run.
func locate(c *raw.Call, kind, name string) {
	if !c.OK() {
		c.Message = fmt.Sprintf("%s %q: %s", kind, name, c.Message)
	}
}

// mismatch records the error of another package's encoder or decoder.
func mismatch(c *raw.Call, err error) {
	if err != nil {
		c.Failf(raw.E_TYPE, "%v", err)
	}
}
