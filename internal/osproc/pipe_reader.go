package osproc

import (
	"errors"
	"os"
	"time"
)

const (
	// ReadAfterExit is how long to keep reading a pipe after its process has exited. EOF may never
	// come, because a surviving descendant can hold the pipe open.
	ReadAfterExit = 100 * time.Millisecond
	// maxExtensions ends the reading if such a descendant keeps writing.
	maxExtensions = 32
)

// PipeReader reads a pipe from a process, on which a read deadline is set when the process exits.
// After the deadline a read fails even if the pipe has data, so a reader that was delayed tries
// again with a new deadline. Otherwise the last replies or output of the process would be lost.
type PipeReader struct {
	File       *os.File
	extensions int
}

// Read implements io.Reader.
func (r *PipeReader) Read(b []byte) (int, error) {
	n, err := r.File.Read(b)
	if errors.Is(err, os.ErrDeadlineExceeded) && r.extensions < maxExtensions {
		r.extensions++
		_ = r.File.SetReadDeadline(time.Now().Add(ReadAfterExit))
		return r.File.Read(b)
	}
	return n, err
}
