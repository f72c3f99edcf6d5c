package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/internal/fleet/calendar"
)

// This file sends the commands about the schedules in the job store.

// The commands that any one instance with the fleet's job store executes. It also executes OpTrigger, OpPauseSchedule
// and OpResumeSchedule for the schedules in that store.
const (
	OpStoredSchedules = "stored_schedules" // the result is a SchedulePage
	OpDeleteSchedule  = "delete_schedule"
)

// ScheduleQuery selects the stored schedules whose names begin with Prefix and follow After.
type ScheduleQuery struct {
	Prefix  string `json:"prefix,omitempty"`
	After   string `json:"after,omitempty"`
	Failing bool   `json:"failing,omitempty"` // only those that cannot send their jobs
}

// SchedulePage is a part of the list of stored schedules.
type SchedulePage struct {
	Schedules []ScheduleStatus `json:"schedules"`
	Next      string           `json:"next,omitempty"` // After for the next page, if there is one
}

// StoredSchedules returns a page from the first instance that can read the job store, and the id of that instance. The
// id is empty if no instance has a job store.
func (c *Client) StoredSchedules(ctx context.Context, instances []InstanceStatus, q ScheduleQuery) (page SchedulePage, member string, err error) {
	cmd := Command{Op: OpStoredSchedules, Schedules: q}
	if leader := slices.IndexFunc(instances, func(i InstanceStatus) bool { return i.Leads }); leader > 0 { // it is known to answer
		instances = slices.Concat(instances[leader:], instances[:leader])
	}
	for _, i := range instances {
		if !i.HasStore {
			continue
		}
		a, failed := c.One(ctx, i.ID, cmd)
		if failed == nil && a.Error == "" {
			err = json.Unmarshal(a.Result, &page)
			return page, i.ID, err
		} else if failed == nil {
			failed = errors.New(a.Error)
		}
		err = fmt.Errorf("%s cannot list the schedules in the job store: %w", i.Name, failed)
	}
	return page, "", err
}

// StoredSchedule is like StoredSchedules for one name. It returns nil if there is no such schedule.
func (c *Client) StoredSchedule(ctx context.Context, instances []InstanceStatus, name string) (s *ScheduleStatus, member string, err error) {
	if !calendar.IsName(name) {
		return nil, "", nil
	}
	page, member, err := c.StoredSchedules(ctx, instances, ScheduleQuery{Prefix: name})
	if err != nil || len(page.Schedules) == 0 || page.Schedules[0].Name != name {
		return nil, "", err
	}
	return &page.Schedules[0], member, nil
}
