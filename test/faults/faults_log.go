package faults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// logFaults are about whoever reads the log of the instance. They last until its end, which
// must not wait for a reader either.
func logFaults() []Fault {
	return []Fault{
		{
			Name: "log-stalled", Title: "nobody reads the log any more: its pipe is full",
			anywhere: true, keeps: true, mutes: true, able: now,
			inject: func(_ context.Context, r *rig) error { return r.in.reader.stall() },
		},
		{
			Name: "log-gone", Title: "whoever reads the log ends",
			anywhere: true, keeps: true, mutes: true, able: now,
			inject: func(_ context.Context, r *rig) error { return r.in.reader.from.Close() },
		},
	}
}

// reader reads the log of an instance from a named pipe.
type reader struct {
	path  string
	from  *os.File
	ended chan struct{} // closed when nothing is read any more
}

// read makes the pipe in dir and copies to out what is written there. to is for the process
// that writes.
func read(dir string, out io.Writer) (r *reader, to *os.File, err error) {
	r = &reader{path: filepath.Join(dir, "log"), ended: make(chan struct{})}
	if out, err := exec.Command("mkfifo", r.path).CombinedOutput(); err != nil {
		return nil, nil, fmt.Errorf("faults: log: %w: %s", err, out)
	}
	if r.from, err = os.OpenFile(r.path, os.O_RDONLY|syscall.O_NONBLOCK, 0); err != nil {
		return nil, nil, fmt.Errorf("faults: log: %w", err)
	}
	if to, err = os.OpenFile(r.path, os.O_WRONLY, 0); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("faults: log: %w", err), r.from.Close())
	}
	// Goroutines: reads the log; ends with the process that writes, or by a fault.
	go func() {
		defer close(r.ended)
		_, _ = io.Copy(out, r.from)
	}()
	return r, to, nil
}

// stall ends the reading and fills the pipe.
func (r *reader) stall() error {
	if err := r.from.SetReadDeadline(time.Now()); err != nil {
		return fmt.Errorf("faults: log: %w", err)
	}
	<-r.ended
	to, err := os.OpenFile(r.path, os.O_WRONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("faults: log: %w", err)
	}
	defer to.Close()
	for err == nil {
		_ = to.SetWriteDeadline(time.Now().Add(100 * time.Millisecond)) // Write says it
		_, err = to.Write(make([]byte, 4096))
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("faults: log: %w", err)
	}
	return nil
}
