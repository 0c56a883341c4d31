// SPDX-License-Identifier: Apache-2.0

// Reading a version of a pushed path without pulling it.

package meshsync

import (
	"cmp"
	"context"
	"io"
	"io/fs"
	"runtime/cgo"
	"sync"
	"unsafe"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// A PathReader shows one version of a pushed path, and fetches only the bytes that are read. Names
// are relative to the pushed path, and "" is its top. Its calls take turns.
type PathReader struct {
	Report PathReport // Its only version is the one that is read.

	mu       sync.Mutex
	handle   raw.WorkcopyReader
	owner    *node // The node of the options, or nil.
	options  raw.Call
	progress cgo.Handle
	ctx      context.Context // Of the running call.
}

// A PathEntry is a file, link or directory of a version. Its name can come from another member, so
// escape it for display.
type PathEntry struct {
	Name  string
	Bytes uint64
	Mode  fs.FileMode // The type, and the permissions 0644 or 0755.
}

func copyPathEntry(e *raw.WorkcopyEntry) PathEntry {
	mode := 0o644 | fs.FileMode(e.Executable)*0o111
	switch e.Kind {
	case raw.CONTENT_DIRECTORY:
		mode = fs.ModeDir | 0o755
	case raw.CONTENT_SYMLINK:
		mode |= fs.ModeSymlink
	}
	return PathEntry{raw.GoString(e.Name), e.Bytes, mode}
}

// OpenPath opens the version At of a pushed path, or else the pinned one. The path need not exist on
// disk. The reader reports no progress, and must be closed.
func OpenPath(ctx context.Context, path string, options *PathOptions) (*PathReader, error) {
	options = cmp.Or(options, &PathOptions{})
	r := &PathReader{}
	if options.Node != nil {
		r.owner = options.Node.node
	}
	r.progress = cgo.NewHandle(func(*raw.WorkcopyProgress) bool { return r.ctx.Err() != nil })
	given := raw.New(&r.options, *options.raw(&r.options))
	given.Progress = raw.OnWorkcopy
	given.User = (*byte)(unsafe.Pointer(raw.New(&r.options, r.progress)))
	err := failure(&r.options)
	if err == nil {
		err = r.run(ctx, func(c *raw.Call) {
			var report *raw.WorkcopyReport
			var handle raw.WorkcopyReader
			if r.owner != nil {
				given.Node = r.owner.handle
			}
			if c.WorkcopyOpen(c.CString(path), given, &handle, &report) {
				r.handle, r.Report = handle, copyPathReport(report)
			}
			c.WorkcopyReportFree(report)
		})
	}
	if err != nil {
		r.options.Free()
		r.progress.Delete()
		return nil, err
	}
	return r, nil
}

func (r *PathReader) run(ctx context.Context, fn func(*raw.Call)) error {
	do, owner := unlocked, &node{life: context.Background()}
	if r.owner != nil {
		do, owner = r.owner.do, r.owner
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	r.ctx = ctx
	flag, release := owner.cancelFlag(ctx)
	defer release()
	return owner.cause(ctx, do(func(c *raw.Call) {
		defer interruptWith(c, flag)()
		fn(c)
		c.Message = pathRemedies.Replace(c.Message)
	}))
}

func (r *PathReader) do(ctx context.Context, fn func(*raw.Call)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.handle == 0 {
		return ErrClosed
	}
	return r.run(ctx, fn)
}

// List lists a directory in order of name, or else the one file. If recursive, the entries of each
// subdirectory take its place.
func (r *PathReader) List(ctx context.Context, name string, recursive bool) ([]PathEntry, error) {
	var all []PathEntry
	add := cgo.NewHandle(func(e *raw.WorkcopyEntry) { all = append(all, copyPathEntry(e)) })
	defer add.Delete()
	err := r.do(ctx, func(c *raw.Call) {
		c.WorkcopyList(r.handle, c.CString(name), uint64(bit(recursive)*raw.WORKCOPY_LIST_RECURSIVE),
			raw.OnEntry, (*byte)(unsafe.Pointer(raw.New(c, add))))
	})
	return all, err
}

// ReadAt fills p with verified bytes of a file, like [io.ReaderAt].
func (r *PathReader) ReadAt(ctx context.Context, name string, p []byte, at int64) (int, error) {
	got := 0
	err := r.do(ctx, func(c *raw.Call) {
		if at < 0 {
			c.Failf(raw.E_INVALID, "the offset is negative")
		}
		buffer := raw.Make[byte](c, len(p))
		part := raw.WorkcopyRange{Offset: uint64(at), Buffer: unsafe.SliceData(buffer), Len: len(p)}
		if c.WorkcopyRead(r.handle, c.CString(name), &part) {
			got = copy(p, buffer[:part.Got])
		}
	})
	if err == nil && got < len(p) {
		err = io.EOF
	}
	return got, err
}

// ReadFile returns the verified bytes of a whole file.
func (r *PathReader) ReadFile(ctx context.Context, name string) ([]byte, error) {
	var entry raw.WorkcopyEntry
	err := r.do(ctx, func(c *raw.Call) { c.WorkcopyFind(r.handle, c.CString(name), &entry) })
	// The size comes from another member, so memory is taken only as the bytes arrive.
	const partBytesMax = 32 << 20
	data, part := []byte{}, make([]byte, min(entry.Bytes, partBytesMax-1)+1)
	for got := 0; err == nil; data = append(data, part[:got]...) {
		got, err = r.ReadAt(ctx, name, part, int64(len(data)))
	}
	if err != io.EOF {
		return nil, err
	}
	return data, nil
}

// Close releases the reader. Closing it again has no effect.
func (r *PathReader) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.handle != 0 {
		var c raw.Call
		c.WorkcopyClose(r.handle)
		r.options.Free()
		r.progress.Delete()
		r.handle = 0
	}
	return nil
}
