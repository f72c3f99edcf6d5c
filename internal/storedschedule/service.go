package storedschedule

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// Store has the job store's methods that a Service uses. Package jobstore documents them.
type Store interface {
	UntilPoll(interval time.Duration) time.Duration
	Schedule(ctx context.Context, name string) (jobrecord.Schedule, error)
	Schedules(ctx context.Context, prefix, after string, onlyFailing bool, limit int) ([]jobrecord.Schedule, error)
	FailingSchedules(context.Context) (jobrecord.FailingSchedules, error)
	WriteSchedule(context.Context, jobrecord.Schedule) (bool, error)
	RenewSchedule(context.Context, jobrecord.Schedule) (bool, error)
	ReserveSchedules(ctx context.Context, except []string) ([]jobrecord.Schedule, error)
	ReserveSchedule(context.Context, jobrecord.Schedule) (bool, error)
	AdvanceSchedules(context.Context, []jobrecord.Schedule) error
	SweepSchedules(ctx context.Context, limit time.Duration) error
}

// Service sends and changes the schedules of a job store. Set all exported fields before using it.
type Service struct {
	Store Store
	// Publish calls done with an error or nil for each message, at the latest when ctx ends. It must not use the spool.
	Publish func(ctx context.Context, all []*broker.Publication, done func([]error))
	// Sends is false while the instance must leave the due runs to others. It must not block.
	Sends func() bool
	// Go calls f on a new goroutine, and then failed if f panics.
	Go  func(f func(), failed func(error))
	Log *slog.Logger

	sending atomic.Pointer[sendingPeriod]              // written by Run
	failing atomic.Pointer[jobrecord.FailingSchedules] // written by Watch
}
