package magnetest

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/storedschedule"
	"github.com/magne-actors/magne-actors/task"
)

// This file keeps the schedules that a test defines with SetSchedule.

// Trigger records the next run of a schedule that [magne.Job.SetSchedule] has defined, and returns the job's id. A
// Recorder sends no run by itself. Each call records the run after the previous one.
func (r *Recorder) Trigger(ctx context.Context, name string) (id string, err error) {
	r.mu.Lock()
	s := r.schedules[name]
	if s == nil || s.def.Disabled {
		r.mu.Unlock()
		return "", fmt.Errorf("magnetest: the Recorder has no enabled schedule %q", name)
	}
	def := s.def
	s.last = s.status().Next
	id = fleet.StoredID(name, s.last)
	headers := map[string]string{fleet.HeaderSchedule: name, fleet.HeaderDue: s.last.UTC().Format(time.RFC3339)}
	r.mu.Unlock()
	maps.Copy(headers, def.Headers)
	return id, r.Send(ctx, def.Queue, &task.Message{ID: id, Name: def.Task, Args: def.Args, Kwargs: def.Kwargs, Headers: headers, Priority: def.Priority})
}

type schedule struct {
	def  fleet.Stored
	last time.Time // the last run that Trigger has recorded
}

func (s *schedule) status() fleet.ScheduleStatus {
	return s.def.Status(s.def.Name, fleet.StoredProgress{Done: s.last, Last: s.last}, time.Now().Add(s.def.Jitter))
}

// setSchedule needs no revision, because a request to a Recorder cannot be late.
func (r *Recorder) setSchedule(kwargs json.RawMessage) (reply storedschedule.Reply, err error) {
	var c storedschedule.Change
	if err := json.Unmarshal(kwargs, &c); err != nil {
		return reply, err
	}
	definition, err := c.Encode()
	if err != nil {
		return reply, err
	}
	if c.Delete {
		delete(r.schedules, c.Name)
		return reply, nil
	}
	var def task.Schedule
	_ = json.Unmarshal([]byte(definition), &def) // Encode has written and validated it
	s := new(schedule)
	s.def, _ = fleet.ParseStored(def)
	if old := r.schedules[c.Name]; old != nil {
		s.last = old.last
	}
	if r.schedules == nil {
		r.schedules = map[string]*schedule{}
	}
	r.schedules[c.Name] = s
	return storedschedule.Reply{Schedule: new(s.status())}, nil
}

func (r *Recorder) listSchedules(kwargs json.RawMessage) (page fleet.SchedulePage, err error) {
	var q storedschedule.Query
	if err := json.Unmarshal(kwargs, &q); err != nil {
		return page, err
	}
	for _, name := range slices.Sorted(maps.Keys(r.schedules)) {
		if strings.HasPrefix(name, q.Prefix) && name > q.After {
			page.Schedules = append(page.Schedules, r.schedules[name].status())
		}
	}
	return page, nil
}
