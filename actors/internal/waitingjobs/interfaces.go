package waitingjobs

import (
	"context"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/supervisor"
)

// ResumerStore has the job store's methods that a Resumer uses. Package jobstore documents them.
type ResumerStore interface {
	UntilPoll(interval time.Duration) time.Duration
	DueGroups(context.Context) ([]jobrecord.DueGroup, error)
	ResumeGroup(context.Context, jobrecord.DueGroup, func([]jobstore.DueJob) []jobstore.DueJob) (int, error)
	Woken(context.Context) (map[string]jobrecord.Woken, error)
	CountSuspended(context.Context) error
	Suspended() map[string]jobstore.SuspendedJobs
	SuspendedChanged() <-chan struct{}
}

// CounterStore has the job store's methods that a Counter uses. Package jobstore documents them.
type CounterStore interface {
	ID() string
	UntilPoll(interval time.Duration) time.Duration
	CountBacklogs(context.Context) (map[string]map[string]int64, error)
	CountWaiting(context.Context, *jobrecord.CountCursor) (map[string]jobrecord.Waiting, error)
}

// Broker is the instance's connection to its broker.
type Broker interface {
	// Accepts returns why the broker cannot accept messages now, or nil.
	Accepts() error
	// Publish calls done with an error or nil for each message, when the broker has answered. It may block until
	// ctx ends, and must not use the spool.
	Publish(ctx context.Context, all []*broker.Publication, done func([]error))
	// Session returns the live session, or nil.
	Session() broker.Session
}

// Instance is what a Resumer needs to know about its instance. No method may block.
type Instance interface {
	// Resumes is false if the instance must leave the due jobs to others.
	Resumes() bool
	// StoreUsable reports whether the store is available, and is the one that the fleet uses.
	StoreUsable() bool
	// HasPool reports whether the instance has a pool for a queue.
	HasPool(queue string) bool
	// ReadsBacklog reports whether a pool of the fleet may read the backlog of a queue.
	ReadsBacklog(queue string) bool
	// PoolsVersion returns a comparable value that changes whenever the instance's pools do. It is not nil.
	PoolsVersion() any
	// LogWarnings logs the warnings that are in only one of the two lists.
	LogWarnings(before, after []supervisor.Warning)
	// Go calls f on a new goroutine, and then failed if f panics.
	Go(f func(), failed func(error))
}
