package embedded

import (
	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
)

// The results and errors of checking or opening a data directory.
type (
	// Report describes what Fsck found in a directory, or what Repair discarded.
	Report = store.Report
	// Problem describes a part of a file that cannot be read.
	Problem = store.Problem
	// LockedError means that another process is using the directory.
	LockedError = store.LockedError
	// CorruptError means that data that had been written to disk can no longer be read.
	CorruptError = store.CorruptError
	// VersionError means that the files have a different format version.
	VersionError = store.VersionError
)

// Fsck checks all files in a data directory without changing them. It needs memory in proportion to
// the number of queued messages. Damaged data is listed in the report. The error is a *LockedError if
// a process is using the directory, or else the error that prevented reading it.
func Fsck(dir string) (Report, error) { return store.Fsck(dir, engine.QueueNames) }

// Repair discards the unreadable parts of a data directory so that Open succeeds, and reports what it
// discarded. Messages in those parts are lost, and messages whose acks were in them are delivered
// again. If a queue was declared in such a part, Open drops its messages; see Report.Orphaned. A file
// without a valid header is kept, with ".damaged" appended to its name. Copy the directory first.
func Repair(dir string) (Report, error) { return store.Repair(dir, engine.QueueNames) }
