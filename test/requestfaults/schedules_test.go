package requestfaults

import (
	"context"
	"fmt"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/test/instance"
)

// schedule creates, changes and deletes a schedule that is due each second. The two definitions have different tasks,
// so that the list tells them apart.
func schedule(c *trial) {
	must(c.admin.Purge(c.ctx, instance.Dead(workQueue)))
	c.busyQueue = workQueue
	var runs []condition
	for _, d := range []definition{oldReport, newReport} {
		must(d.SetSchedule(c.ctx, c, magne.Schedule{Name: c.id, Every: time.Second}, arguments{Case: c.id, Name: d.Name}))
		first := time.Now().Truncate(time.Second).Add(time.Second)
		c.checkpoint(c.returned(runSuffix(first), d.Name), c.hasSchedule(d.Name))
		for at := first; at.Before(time.Now()); at = at.Add(time.Second) {
			runs = append(runs, c.returned(runSuffix(at), d.Name))
		}
	}
	check(magne.Unschedule(c.ctx, c, c.id))
	c.busyQueue = ""
	c.checkpoint(c.hasSchedule(""))
	c.finish(append(runs, c.hasSchedule(""), c.hasNoDeadLetter)...)
}

func runSuffix(at time.Time) string { return "/" + at.UTC().Format(time.RFC3339) }

// report may run any number of times, because all runs of a schedule have the same arguments.
func (*trial) report(_ context.Context, a arguments) (string, error) { return a.Name, nil }

// hasSchedule is the condition that the case's schedule has that task, or that there is none.
func (c *trial) hasSchedule(task string) condition {
	return func() string {
		got := ""
		if all := must(magne.Schedules(c.ctx, c, c.id)); len(all) > 0 {
			got = all[0].Task
		}
		if got != task {
			return fmt.Sprintf("got a schedule with the task %q, want %q", got, task)
		}
		return ""
	}
}

// hasNoDeadLetter fails if a run was sent with two definitions, because the second would be refused as id_reused.
func (c *trial) hasNoDeadLetter() string {
	if counts, err := c.admin.Queue(c.ctx, instance.Dead(workQueue)); err != nil || counts.Ready > 0 {
		return fmt.Sprintf("there are %d dead letters (%v)", counts.Ready, err)
	}
	return ""
}
