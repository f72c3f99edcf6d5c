package mwp

import (
	"bufio"
	"fmt"
	"io"
	"sync"
)

// Writer writes frames.
type Writer struct {
	w      io.Writer
	limits Limits
	buf    []byte
	err    error
}

// NewWriter returns a Writer that writes to w. l must be the limits of the peer's Reader.
func NewWriter(w io.Writer, l Limits) *Writer {
	return &Writer{w: w, limits: l.withDefaults()}
}

// Write blocks until f is written. If the error wraps ErrTooLarge, nothing was written and the Writer
// is still usable. Any other error is permanent, because part of the frame may have been written.
func (w *Writer) Write(f *Frame) error {
	if w.err != nil {
		return w.err
	}
	w.buf = AppendHeader(w.buf[:0], f)
	if limit := w.limits.maxHeaderOf(w.buf); len(w.buf) > limit {
		return fmt.Errorf("worker protocol: write %s frame: the header has %d bytes, but the maximum is %d: %w", f.Type, len(w.buf), limit, ErrTooLarge)
	}
	if f.Type.hasBody() && f.BodyLen() > w.limits.MaxBody {
		return fmt.Errorf("worker protocol: write %s frame: the body has %d bytes, but the maximum is %d: %w", f.Type, f.BodyLen(), w.limits.MaxBody, ErrTooLarge)
	}
	if err := w.send(f); err != nil {
		w.err = fmt.Errorf("worker protocol: write %s frame: %w", f.Type, err)
	}
	return w.err
}

// largeBuffers holds the buffers in which large frames are joined. All Writers share them, so that an
// idle Writer needs little memory.
var largeBuffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, 256<<10) }}

// send writes the header in w.buf and the body of f. A frame of up to 256 KiB takes a single write, so
// the reader is woken only once. Taking a task back from a pipe also relies on a small frame being a
// single write.
func (w *Writer) send(f *Frame) error {
	if f.Type.hasBody() {
		if f.More != nil || len(f.Body) > maxCopiedBody {
			return w.sendLarge(f)
		}
		w.buf = append(w.buf, f.Body...)
	}
	_, err := w.w.Write(w.buf)
	return err
}

func (w *Writer) sendLarge(f *Frame) error {
	b := largeBuffers.Get().(*bufio.Writer)
	defer largeBuffers.Put(b)
	b.Reset(w.w)
	defer b.Reset(nil)
	_, _ = b.Write(w.buf) // Flush returns the error
	_, _ = b.Write(f.Body)
	for _, part := range f.More {
		_, _ = b.Write(part)
	}
	return b.Flush()
}
