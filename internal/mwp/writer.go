package mwp

import (
	"fmt"
	"io"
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

// maxCopiedBody is the size of the largest body that is copied into the header's buffer, so that the
// frame goes out in one write. Taking a task back from a pipe relies on a small frame being a single
// write.
const maxCopiedBody = 16 << 10

// Write blocks until f is written. If the error wraps ErrTooLarge, nothing was written and the Writer
// is still usable. Any other error is permanent, because part of the frame may have been written.
func (w *Writer) Write(f *Frame) error {
	if w.err != nil {
		return w.err
	}
	w.buf = AppendHeader(w.buf[:0], f)
	if len(w.buf) > w.limits.MaxHeader {
		return fmt.Errorf("worker protocol: write %s frame: the header has %d bytes, but the maximum is %d: %w", f.Type, len(w.buf), w.limits.MaxHeader, ErrTooLarge)
	}
	if f.Type.hasBody() && len(f.Body) > w.limits.MaxBody {
		return fmt.Errorf("worker protocol: write %s frame: the body has %d bytes, but the maximum is %d: %w", f.Type, len(f.Body), w.limits.MaxBody, ErrTooLarge)
	}
	w.err = w.send(f)
	return w.err
}

func (w *Writer) send(f *Frame) error {
	var tail []byte
	if f.Type.hasBody() {
		if len(f.Body) <= maxCopiedBody {
			w.buf = append(w.buf, f.Body...)
		} else {
			tail = f.Body
		}
	}
	for _, part := range [][]byte{w.buf, tail} {
		if len(part) == 0 {
			continue
		}
		if _, err := w.w.Write(part); err != nil {
			return fmt.Errorf("worker protocol: write %s frame: %w", f.Type, err)
		}
	}
	return nil
}
