package filelock

import (
	"errors"
	"os"
)

// ErrLocked means that the file is locked through another descriptor, usually by another process.
var ErrLocked = errors.New("another process holds the lock")

// Exclusive takes a lock on f that excludes all others.
func Exclusive(f *os.File) error { return flock(f, true) }

// Shared takes a lock on f that excludes only an exclusive one.
func Shared(f *os.File) error { return flock(f, false) }
