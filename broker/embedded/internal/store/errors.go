package store

import (
	"errors"
	"fmt"
)

// Errors returned by the store. Compare them with errors.Is.
var (
	ErrFull       = errors.New("store: disk is full")
	ErrMissing    = errors.New("store: the data directory was deleted or replaced")
	ErrCannotOpen = errors.New("store: the next file of the log cannot be opened")
	ErrClosed     = errors.New("store: closed")
	ErrMoved      = errors.New("store: the message was moved by compaction") // from Read: get the message's new Loc from the index
	ErrBacklog    = errors.New("store: too much data is waiting to be written to disk")
	ErrTooBig     = errors.New("store: record is too big")
)

// LockedError means that another process is using the directory.
type LockedError struct {
	Dir string
	PID int // 0 if unknown
}

// Error names the directory and the process.
func (e *LockedError) Error() string {
	if e.PID == 0 {
		return fmt.Sprintf("store: %s is in use by another process", e.Dir)
	}
	return fmt.Sprintf("store: %s is in use by process %d", e.Dir, e.PID)
}

// VersionError means that the directory was written in a format version that this program cannot
// read.
type VersionError struct {
	File      string
	Got, Want int
}

// Error names both versions.
func (e *VersionError) Error() string {
	return fmt.Sprintf("store: %s has format version %d, but this program supports only version %d", e.File, e.Got, e.Want)
}

// CorruptError means that data that had been written to disk can no longer be read.
type CorruptError struct {
	File    string // file name within the directory
	Segment uint32 // segment number; 0 for the journal
	Offset  int64  // where the damaged record begins
	Reason  string
}

// Error names the file and offset of the damage.
func (e *CorruptError) Error() string {
	return fmt.Sprintf("store: %s is damaged at offset %d: %s", e.File, e.Offset, e.Reason)
}
