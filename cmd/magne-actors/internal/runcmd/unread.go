package runcmd

import (
	"bytes"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

const (
	// unreadLimit is how many bytes of the log wait for a reader at most, and the line that
	// exceeds it.
	unreadLimit = 4 << 20
	// unreadWait is how long the end of the program waits for whoever reads its log.
	unreadWait = time.Second
)

// unread is the log of an instance as far as nobody has read it: nothing that works waits
// for a pipe that is full, for a terminal that is held or for a disk. Lines that find no
// room are counted, and the log says later how many they were.
type unread struct {
	out io.Writer
	gap func(out io.Writer, lines int) // says that lines are missing

	mu      sync.Mutex
	some    sync.Cond // there is text, or an end
	text    []byte
	lines   int // in text
	missing int
	closed  bool
	written chan struct{} // closed when all is, after the end
}

func newUnread(out io.Writer, gap func(out io.Writer, lines int)) *unread {
	// Whoever has SIGPIPE delivered gets an error for a log whose reader is gone; others are
	// ended. Ignoring it would do as well, but processes inherit that, and so tasks.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	u := &unread{out: out, gap: gap, written: make(chan struct{})}
	u.some.L = &u.mu
	// Goroutines: the only one that waits for the reader; ends after close, or with the program.
	go u.pass()
	return u
}

// Write implements io.Writer. It takes whole lines, waits for nobody and never fails.
func (u *unread) Write(text []byte) (int, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.text) >= unreadLimit {
		u.missing++
		return len(text), nil
	}
	u.text = append(u.text, text...)
	u.lines++
	u.some.Signal()
	return len(text), nil
}

// pass hands the log to its reader. What that does not take is missing, and the next line
// is the next attempt: a pipe may have another reader by then.
func (u *unread) pass() {
	defer close(u.written)
	for text, lines := u.take(); len(text) > 0; text, lines = u.take() {
		if _, err := u.out.Write(text); err != nil {
			u.mu.Lock()
			u.missing += lines
			u.mu.Unlock()
		}
	}
}

// take waits for text and returns all that there is; none is the end.
func (u *unread) take() (text []byte, lines int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for len(u.text) == 0 && !u.closed {
		u.some.Wait()
	}
	text, lines = u.text, u.lines
	if len(text) > 0 && u.missing > 0 {
		b := bytes.NewBuffer(text)
		u.gap(b, u.missing)
		text, lines = b.Bytes(), lines+u.missing
		u.missing = 0
	}
	u.text, u.lines = nil, 0
	return text, lines
}

// close waits until the log is written, if somebody reads it.
func (u *unread) close() {
	u.mu.Lock()
	u.closed = true
	u.some.Signal()
	u.mu.Unlock()
	select {
	case <-u.written:
	case <-time.After(unreadWait):
	}
}
