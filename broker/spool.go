package broker

import (
	"context"
	"time"
)

// Spool stores messages durably while the broker cannot accept them, and publishes them later. All
// methods are safe for concurrent use.
type Spool interface {
	// Put stores p durably and calls done once, with either an error or a release function. The
	// caller must call release once: with true to publish p, or with false to discard it. Until then
	// p is held back, but if this process crashes, the next one publishes it. Put does not block.
	// done runs on a goroutine of the Spool and must not block.
	Put(p *Publication, done func(release func(keep bool), err error))

	// Behind reports whether the spool has messages that are waiting for their first publish attempt.
	// A message sent directly to the broker would overtake them.
	Behind() bool

	// Flush publishes current and future messages of the spool through s, until ctx or s ends.
	Flush(ctx context.Context, s Session)

	// Drain makes one publish attempt for each waiting message and returns how many are left. It
	// returns an error if ctx or s ends first.
	Drain(ctx context.Context, s Session) (left int, err error)

	// Stats returns the current statistics without blocking.
	Stats() SpoolStats
}

// SpoolStats are the statistics of a Spool. Except for Bytes, they cover only this process. Counters
// start at zero when the Spool is opened.
type SpoolStats struct {
	Messages  int       // messages that are neither confirmed nor withdrawn
	Held      int       // messages that the caller of Put has not released yet
	Retrying  int       // messages that the broker has refused or returned, waiting for a retry
	Oldest    time.Time // when the oldest message was stored; zero if there is none
	Bytes     int64     // disk usage of all processes, as of the last change
	MaxBytes  int64     // limit for Bytes
	Accepted  int64
	Refused   int64 // messages that were not stored for lack of space
	Published int64 // messages that the broker has confirmed
	Withdrawn int64
	Damaged   int64  // bytes that could not be read
	LastError string // error of the latest publish attempt, if it failed
}
