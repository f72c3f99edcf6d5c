package store

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/magne-actors/magne-actors/internal/filelock"
)

const lockName = "lock"

// lockDir locks the directory exclusively and writes this process's id to the lock file. The kernel
// releases the lock when the process exits, even after a crash. The file is never removed.
func lockDir(dir string) (io.Closer, error) {
	if !filelock.Available {
		return nil, lockError(nil, dir, errors.ErrUnsupported)
	}
	f, err := os.OpenFile(filepath.Join(dir, lockName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("store: lock: %w", err)
	}
	if err := filelock.Exclusive(f); err != nil {
		defer f.Close()
		return nil, lockError(f, dir, err)
	}
	pid := strconv.Itoa(os.Getpid()) + "\n"
	if err := errors.Join(f.Truncate(0), writeString(f, pid)); err != nil && !isFull(err) {
		// A full disk is tolerated, because the lock works without the process id.
		f.Close()
		return nil, fmt.Errorf("store: lock: %w", err)
	}
	return f, nil
}

// lockShared takes a shared lock on the directory, which keeps a broker from opening it. It does not
// create or change any file.
func lockShared(dir string) (io.Closer, error) {
	if !filelock.Available {
		return nil, lockError(nil, dir, errors.ErrUnsupported)
	}
	f, err := os.Open(filepath.Join(dir, lockName))
	if errors.Is(err, os.ErrNotExist) {
		return io.NopCloser(nil), nil
	}
	if err != nil {
		return nil, fmt.Errorf("store: lock: %w", err)
	}
	if err := filelock.Shared(f); err != nil {
		defer f.Close()
		return nil, lockError(f, dir, err)
	}
	return f, nil
}

// lockError explains why the lock file f could not be locked.
func lockError(f *os.File, dir string, err error) error {
	if !errors.Is(err, filelock.ErrLocked) {
		return fmt.Errorf("store: lock %s: %w", dir, err)
	}
	text, _ := io.ReadAll(io.LimitReader(f, 32))
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return &LockedError{Dir: dir, PID: pid}
}

func writeString(f io.WriterAt, s string) error {
	_, err := f.WriteAt([]byte(s), 0)
	return err
}
