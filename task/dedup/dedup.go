package dedup

import (
	"context"
	"errors"
	"time"
)

// State is what a Store knows of a key.
type State uint8

const (
	Fresh   State = iota + 1 // the caller now holds the key and should run the task
	Running                  // another caller holds the key
	Done                     // the task is done
)

// String returns fresh, running or done.
func (s State) String() string {
	switch s {
	case Fresh:
		return "fresh"
	case Running:
		return "running"
	case Done:
		return "done"
	}
	return "unknown"
}

// Token is a fencing token: each later holder of a key has a larger one.
type Token int64

// ErrLostLease means that the caller no longer holds the key. It is also the context's cause when a
// handler is cancelled for that reason.
var ErrLostLease = errors.New("the lease of the task was lost")

// Store records which tasks are running or done, and is shared by all processes. All methods are safe
// for concurrent use, block for at most one round trip or until ctx ends, and use a single clock: the
// server's, if there is a server.
type Store interface {
	// Begin acquires the key for the duration of the lease, unless the key is done or another
	// caller's lease is still valid. The Token is 0 unless the state is Fresh. The caller must
	// not pass an empty key, which all jobs without an ID would share.
	Begin(ctx context.Context, key string, lease time.Duration) (State, Token, error)

	// Renew restarts the lease from now. The error wraps ErrLostLease if the token no longer holds
	// the key.
	Renew(ctx context.Context, key string, t Token, lease time.Duration) error

	// Done marks the key as done for the store's retention period. If the token no longer holds the
	// key, nothing is marked and the error wraps ErrLostLease.
	Done(ctx context.Context, key string, t Token) error

	// Release frees the key without marking it as done. It does nothing if the token does not hold
	// the key.
	Release(ctx context.Context, key string, t Token) error
}
