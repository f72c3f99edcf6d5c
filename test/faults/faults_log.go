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

// logFaults returns the faults in which the reader of the instance's log stalls or exits. They are
// never repaired, so they also check that shutdown does not wait for the reader.
func logFaults() []Fault {
	return []Fault{
		{
			Name: "log-stalled", Title: "the log reader stops reading, and the pipe fills up",
			onEmbedded: true, keepsConsuming: true, breaksLog: true, waitAvailable: alwaysAvailable,
			inject: func(_ context.Context, r *fixture) error { return r.in.reader.stall() },
		},
		{
			Name: "log-gone", Title: "the log reader exits",
			onEmbedded: true, keepsConsuming: true, breaksLog: true, waitAvailable: alwaysAvailable,
			inject: func(_ context.Context, r *fixture) error { return r.in.reader.from.Close() },
		},
	}
}

// reader reads the log of an instance from a named pipe.
type reader struct {
	path  string
	from  *os.File
	ended chan struct{} // closed when reading has stopped
}

// read creates a named pipe in dir and copies everything written to it to out. The returned file is
// the write end, for the instance.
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
	// Goroutines: copies the log until the instance exits or a fault stops the reading.
	go func() {
		defer close(r.ended)
		_, _ = io.Copy(out, r.from)
	}()
	return r, to, nil
}

// stall stops reading and fills the pipe, so that the instance's next write would block.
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
		_ = to.SetWriteDeadline(time.Now().Add(100 * time.Millisecond)) // on failure, Write returns an error too
		_, err = to.Write(make([]byte, 4096))
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("faults: log: %w", err)
	}
	return nil
}
