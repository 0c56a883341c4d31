// SPDX-License-Identifier: Apache-2.0

// Files of any size, whose references are values.

package meshsync

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// A File refers to stored bytes. Put a new one into a collection of its space within a day.
type File struct {
	reference string
	size      int64
}

// Size returns the length in bytes.
func (f File) Size() int64 { return f.size }

// MarshalJSON fails, because a reference inside JSON would not keep the file's bytes.
func (f File) MarshalJSON() ([]byte, error) {
	return nil, errors.New("a File cannot be part of a row or of JSON; put it in a collection")
}

type fileWriter struct {
	*guard
	ctx    context.Context
	handle raw.ContentWriter
}

// writeBytesMax bounds the time for which a write ignores its context.
const writeBytesMax = 1 << 20

func (w fileWriter) Write(data []byte) (count int, err error) {
	for part := range slices.Chunk(data, writeBytesMax) {
		err := w.do(func(c *raw.Call) { c.ContentWrite(w.handle, raw.Copy(c, part)) })
		if err := cmp.Or(err, w.ctx.Err()); err != nil {
			return count, err
		}
		count += len(part)
	}
	return count, nil
}

// AddFile stores all bytes of a reader durably.
func (s *Space) AddFile(ctx context.Context, from io.Reader) (File, error) {
	return s.WriteFile(ctx, func(to io.Writer) error {
		_, err := io.Copy(to, from)
		return err
	})
}

// WriteFile stores the bytes that fn writes durably, unless fn fails.
func (s *Space) WriteFile(ctx context.Context, fn func(io.Writer) error) (file File, err error) {
	var handle raw.ContentWriter
	if err := s.node.do(func(c *raw.Call) { c.ContentCreate(s.handle, nil, &handle) }); err != nil {
		return file, err
	}
	g := s.node.guard(func(c *raw.Call) { c.ContentDiscard(handle) }, nil)
	defer g.close()
	buffered := bufio.NewWriter(fileWriter{g, ctx, handle}) // It remembers errors that fn ignores.
	if err := cmp.Or(fn(buffered), buffered.Flush(), ctx.Err()); err != nil {
		return file, err
	}
	err = g.end(func(c *raw.Call) {
		made := raw.New(c, raw.Reference{})
		c.ContentFinish(handle, made)
		file, _ = copyValue(c, &made.Value).(File)
	})
	return file, err
}

const (
	stallMs = 30_000 // The library's default, which a timeout would disable.
	// reasonGrace is how long after a deadline the library may take to report its own timeout.
	reasonGrace = 250 * time.Millisecond
)

// SaveFile fetches a file, and atomically creates or replaces path with it. It fails once ctx has
// ended, or after 30 seconds without progress.
func (s *Space) SaveFile(ctx context.Context, file File, path string) error {
	deadline, limited := ctx.Deadline()
	save := func(c *raw.Call, options *raw.ContentOptions) {
		if limited { // Rounding up twice makes the library's timeout follow the deadline.
			options.TimeoutMs = uint64(max(time.Until(deadline).Milliseconds(), 0)) + 2
			options.StallMs = stallMs
		}
		c.ContentSave(s.handle, rawValue(c, file), c.CString(path), options)
	}
	if !limited || ctx.Err() != nil {
		return s.node.interruptible(ctx, save)
	}
	// The library gives a reason only when its own timeout expires, not when it is interrupted.
	lenient, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline.Add(reasonGrace))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		if ctx.Err() != context.DeadlineExceeded {
			cancel()
		}
	})()
	err := s.node.interruptible(lenient, save)
	if (errors.Is(err, ErrTimeout) || errors.Is(err, ErrDiskFull)) && !time.Now().Before(deadline) {
		return expired(err)
	}
	return err
}

// A FileReader is an [io.ReadSeekCloser] and an [io.ReaderAt]. It verifies the bytes that it reads.
type FileReader struct {
	*guard
	handle raw.Content
	ctx    context.Context
	cancel context.CancelCauseFunc

	position sync.Mutex
	section  *io.SectionReader
}

// OpenFile opens a file. A read fetches missing bytes from peers. It fails once ctx has ended, or
// after 30 seconds without progress.
func (s *Space) OpenFile(ctx context.Context, file File) (*FileReader, error) {
	var handle raw.Content
	ctx, cancel := context.WithCancelCause(ctx)
	flag, release := s.node.cancelFlag(ctx)
	g := s.node.guard(func(c *raw.Call) { c.ContentClose(handle) }, func() {
		release()
		cancel(ErrClosed)
	})
	err := g.do(func(c *raw.Call) {
		options := raw.ContentOptions{Progress: raw.OnProgress, User: flag}
		c.ContentOpen(s.handle, rawValue(c, file), &options, &handle)
	})
	if err != nil {
		g.close()
		return nil, err
	}
	r := &FileReader{guard: g, handle: handle, ctx: ctx, cancel: cancel}
	r.section = io.NewSectionReader(r, 0, file.size)
	return r, nil
}

// ReadAt implements [io.ReaderAt].
func (r *FileReader) ReadAt(out []byte, offset int64) (count int, err error) {
	if err = r.ctx.Err(); err == nil {
		err = r.node.cause(r.ctx, r.do(func(c *raw.Call) {
			if offset < 0 {
				c.Failf(raw.E_INVALID, "the offset is negative")
			} else if len(out) > 0 && offset < r.section.Size() {
				c.ContentRead(r.handle, uint64(offset), &out[0], len(out), &count)
			}
		}))
	}
	switch {
	case err != nil && context.Cause(r.ctx) == ErrClosed:
		return 0, ErrClosed
	case err != nil:
		return 0, err
	case count < len(out):
		return count, io.EOF
	}
	return count, nil
}

// Read implements [io.Reader].
func (r *FileReader) Read(out []byte) (int, error) {
	r.position.Lock()
	defer r.position.Unlock()
	return r.section.Read(out)
}

// Seek implements [io.Seeker].
func (r *FileReader) Seek(offset int64, whence int) (int64, error) {
	r.position.Lock()
	defer r.position.Unlock()
	return r.section.Seek(offset, whence)
}

// Close cancels running reads, and closes the file.
func (r *FileReader) Close() error {
	r.cancel(ErrClosed)
	return r.close()
}
