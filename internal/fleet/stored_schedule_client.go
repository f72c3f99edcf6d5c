package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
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
	Prefix string `json:"prefix,omitempty"`
	After  string `json:"after,omitempty"`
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
	for _, i := range instances {
		if !i.HasStore || !i.Silent.IsZero() {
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
