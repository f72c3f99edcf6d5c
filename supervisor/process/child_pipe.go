package process

import (
	"errors"
	"io"
	"os"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
)

// This file writes to the pipe of a process, and tracks which tasks the process has read.

// pipeWriter counts the bytes written to a process, and remembers the offset at which each recent
// task frame ends.
type pipeWriter struct {
	w     io.Writer
	bytes int64
	tasks []sentTask
}

type sentTask struct {
	id  uint64
	end int64
}

func (s *pipeWriter) Write(data []byte) (int, error) {
	n, err := s.w.Write(data)
	s.bytes += int64(n)
	return n, err
}

// record is called after a frame has been written to a buffer that now holds buffered bytes. It keeps
// the offsets of the last most tasks, which is as many as the process can have open.
func (s *pipeWriter) record(f *mwp.Frame, buffered, most int) {
	if f.Type == mwp.Task {
		s.tasks = append(s.tasks[max(0, len(s.tasks)+1-most):], sentTask{f.ID, s.bytes + int64(buffered)})
	}
}

// firstUnread returns the id of the first task whose frame the process has not read completely, or 0
// if there is none. The process cannot have started that task or any later one.
func (s *pipeWriter) firstUnread(unread int64) uint64 {
	for _, t := range s.tasks {
		if t.end > s.bytes-unread {
			return t.id
		}
	}
	return 0
}

// lastRead returns the id of the last recent task whose frame the process has read completely, or 0.
func (s *pipeWriter) lastRead(unread int64) uint64 {
	for _, t := range slices.Backward(s.tasks) {
		if t.end <= s.bytes-unread {
			return t.id
		}
	}
	if len(s.tasks) > 0 { // it may have read the tasks whose offsets are no longer kept
		return s.tasks[0].id - 1
	}
	return 0
}

// timedWriter limits the time of each write to a pipe, unless the process is busy. A task can keep a healthy
// process from reading, for example by holding Python's GIL. Its timeout, the watchdog and the pings then
// decide whether the process hangs, as they do while its pipe has room.
type timedWriter struct {
	pipe    *os.File
	timeout time.Duration
	// isBusy reports whether the process has read a task that has not ended. written is how many bytes of the
	// current write are in the pipe or have been read.
	isBusy func(written int) bool
}

func (t timedWriter) Write(data []byte) (written int, err error) {
	wasBusy := false // the process gets one more timeout after its task has ended
	for {
		_ = t.pipe.SetWriteDeadline(time.Now().Add(t.timeout)) // cannot fail for an open pipe
		n, err := t.pipe.Write(data[written:])
		written += n
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return written, err
		}
		isBusy := t.isBusy(written)
		if !isBusy && !wasBusy {
			return written, err
		}
		wasBusy = isBusy
	}
}
