package storedschedule

import (
	"context"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/fleet/calendar"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file counts the failing schedules, and sweeps the table.

const (
	countEvery = 5 * time.Second
	sweepEvery = time.Minute
)

// Watch blocks until ctx ends. It ignores errors, because the store's monitor reports an outage.
func (s *Service) Watch(ctx context.Context) {
	var swept time.Time
	for ctx.Err() == nil {
		wait := countEvery
		if !s.Sends() { // as it is right after the start
			wait = time.Second
		} else if time.Since(swept) >= sweepEvery && s.Store.SweepSchedules(ctx, calendar.MaxAhead) == nil {
			swept = time.Now()
		}
		if failing, err := s.Store.FailingSchedules(ctx); err == nil {
			s.failing.Store(&failing)
		}
		select {
		case <-time.After(s.Store.UntilPoll(wait)):
		case <-ctx.Done():
		}
	}
}

// Failing returns how many schedules could not send their last run. It does not block.
func (s *Service) Failing() int {
	if f := s.failing.Load(); f != nil {
		return f.Count
	}
	return 0
}

// WarningName is the name in the warning about failing schedules. No schedule can have it.
const WarningName = "in the job store"

// Warnings returns one warning for all failing schedules, if there are any. It does not block.
func (s *Service) Warnings() []supervisor.Warning {
	f := s.failing.Load()
	if f == nil || f.Count == 0 {
		return nil
	}
	return []supervisor.Warning{{
		Kind: warning.ScheduleFailing, Name: WarningName,
		Cause: fmt.Sprintf("%s that the application has defined cannot be sent, such as %s: %s.",
			display.Count(f.Count, "schedule"), f.Name, display.Harmless(f.Error)),
		Remedy: "Make sure that the queue exists and accepts messages, or correct or delete the schedule. " +
			"`magne-actors schedule list --failing` shows each error. The instances try again after 5 s to 5 minutes.",
	}}
}
