package storedschedule

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/fleet/calendar"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file executes the commands of operators.

// Obey executes fleet.OpStoredSchedules, or a command about one schedule. Package fleet documents the results.
func (s *Service) Obey(ctx context.Context, c fleet.Command) (any, error) {
	if c.Op == fleet.OpStoredSchedules {
		return List(ctx, s.Store, c.Schedules, MaxPage)
	}
	notFound := fmt.Errorf("the job store has no schedule %.60q%.0w", c.On, supervisor.ErrNotFound) // %.0w only wraps it
	if !calendar.IsName(c.On) {
		return nil, notFound
	}
	for { // until no other write comes between the read and the write
		stored, err := s.Store.Schedule(ctx, c.On)
		switch {
		case err != nil:
			return nil, fmt.Errorf("the job store cannot be read, so nothing was done: %w; try again", err)
		case stored.Definition == "":
			return nil, notFound
		case c.Op == fleet.OpTrigger:
			return s.trigger(ctx, parse(stored))
		}
		pause, err := c.Pause(time.UnixMilli(stored.Now).UTC())
		if err != nil {
			return nil, err
		}
		r, written, err := s.change(ctx, stored, func(r *row) { r.obey(c.Op, pause) })
		switch {
		case errors.Is(err, errRunIsDue):
			return nil, fmt.Errorf("%w; try again", err)
		case err != nil:
			return nil, fmt.Errorf("the job store has failed, and the change may still take effect: %w; try again", err)
		case written && c.Op == fleet.OpDeleteSchedule:
			return true, nil
		case written:
			return r.status(), nil
		}
	}
}

func (r *row) obey(op string, pause fleet.Pause) {
	switch op {
	case fleet.OpPauseSchedule:
		r.setPause(pause)
	case fleet.OpResumeSchedule:
		r.resume(r.Now)
	case fleet.OpDeleteSchedule:
		r.define("")
	}
}

// trigger sends the job of a schedule now, in addition to its regular runs.
func (s *Service) trigger(ctx context.Context, r *row) (id string, err error) {
	if r.unreadable != nil {
		return "", fmt.Errorf("this instance cannot read the schedule %q: %w", r.Name, r.unreadable)
	}
	p, err := r.def.ExtraRun(time.UnixMilli(r.Now))
	if err != nil {
		return "", err
	}
	err = s.publish(ctx, []*broker.Publication{p})[0]
	if err != nil && !isRefusal(err) {
		return "", fmt.Errorf("the job %s may have been sent: %w; check that before you trigger it again", p.MessageID, err)
	}
	return p.MessageID, fleet.SendError(r.Queue, err)
}
