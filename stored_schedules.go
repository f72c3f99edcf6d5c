package magne

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/storedschedule"
	"github.com/magne-actors/magne-actors/task"
)

// StoredSchedule describes a schedule that [Job.SetSchedule] has defined, without its arguments and headers.
type StoredSchedule struct {
	Name  string
	State string // active, paused, failing or disabled
	Task  string
	Queue string

	Cron     string
	Timezone string
	Every    time.Duration

	Last  time.Time // the time of the last run that was sent, or the zero time
	Next  time.Time // the time of the next run, or the zero time
	Error string    // why a failing schedule cannot send its job
}

// SetSchedule creates or changes the schedule s.Name in the job store, which sends the job with these arguments until
// [Unschedule] deletes it. Each run has the id NAME/TIME. Repeating the call changes nothing, and no run whose time is
// later than the end of the call has the old definition.
//
// It blocks like [Status]. After an error, the change may still happen, but never after a later call has succeeded. By
// default, only the instances' own broker user may call it; see docs/schedules.md.
func (j Job[A]) SetSchedule(ctx context.Context, to Caller, s Schedule, a A) (StoredSchedule, error) {
	def, err := j.schedule(s, a)
	var reply storedschedule.Reply
	switch {
	case err != nil:
	case s.Name == "":
		err = errors.New("it needs a Name")
	case s.Priority > j.Priorities:
		err = fmt.Errorf("%w, see Job.Priorities", (&broker.Queue{Name: def.Queue, Priorities: j.Priorities}).CheckPriority(int(s.Priority)))
	default:
		reply, err = changeSchedule(ctx, to, storedschedule.Change{Name: s.Name, Definition: &def})
	}
	if err == nil && reply.Schedule == nil {
		err = errors.New("the reply has no schedule")
	}
	if err != nil {
		return StoredSchedule{}, fmt.Errorf("magne: set schedule %.60q of the job %q: %w", s.Name, j.Name, err)
	}
	return storedScheduleOf(reply.Schedule), nil
}

// SetSchedule is like [Job.SetSchedule]. The results are discarded.
func (f Func[A, R]) SetSchedule(ctx context.Context, to Caller, s Schedule, a A) (StoredSchedule, error) {
	return Job[A](f).SetSchedule(ctx, to, s, a)
}

// Unschedule deletes a schedule that [Job.SetSchedule] has defined, if there is one. Runs that were due earlier still
// run. It blocks and fails like SetSchedule.
func Unschedule(ctx context.Context, to Caller, name string) error {
	if _, err := changeSchedule(ctx, to, storedschedule.Change{Name: name, Delete: true}); err != nil {
		return fmt.Errorf("magne: delete schedule %.60q: %w", name, err)
	}
	return nil
}

// Schedules returns all schedules that [Job.SetSchedule] has defined and whose names begin with prefix, sorted by name.
// It blocks like [Status], and needs the same permission as SetSchedule.
func Schedules(ctx context.Context, to Caller, prefix string) ([]StoredSchedule, error) {
	var all []StoredSchedule
	for q := (storedschedule.Query{Prefix: prefix}); ; {
		var page fleet.SchedulePage
		if err := callWithKwargs(ctx, to, job.TaskSchedules, q, &page); err != nil {
			return nil, fmt.Errorf("magne: list schedules: %w", err)
		}
		for i := range page.Schedules {
			all = append(all, storedScheduleOf(&page.Schedules[i]))
		}
		if page.Next == "" {
			return all, nil
		}
		q.After = page.Next
	}
}

// changeSchedule repeats its request with the revision in the reply, until the change has been made.
func changeSchedule(ctx context.Context, to Caller, c storedschedule.Change) (storedschedule.Reply, error) {
	for {
		var reply storedschedule.Reply
		if err := callWithKwargs(ctx, to, job.TaskSchedule, c, &reply); err != nil || reply.Revision == "" {
			return reply, err
		}
		c.Revision = reply.Revision
	}
}

func callWithKwargs(ctx context.Context, to Caller, name string, kwargs, result any) error {
	text, err := json.Marshal(kwargs)
	if err != nil {
		return err
	}
	return callStore(ctx, to, &task.Message{Name: name, Kwargs: text}, result)
}

func storedScheduleOf(s *fleet.ScheduleStatus) StoredSchedule {
	return StoredSchedule{
		Name: s.Name, State: s.State, Task: s.Task, Queue: s.Queue,
		Cron: s.Cron, Timezone: s.Timezone, Every: time.Duration(s.EverySeconds) * time.Second,
		Last: s.Last, Next: s.Next, Error: s.Error,
	}
}
