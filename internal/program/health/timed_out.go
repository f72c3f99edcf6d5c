package health

import (
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/supervisor"
)

// timedOutGrace is how long a job may be overdue without a warning. If the other jobs of its process
// are short, the process has been stopped by then.
const timedOutGrace = 5 * time.Second

// timedOut describes the jobs of a pool that keep running after their timeout or cancellation.
type timedOut struct {
	supervisor.Overdue
	worker string // the worker that runs the oldest
}

// findTimedOut sums up the overdue jobs below the node of a pool, which may be nil. It returns none
// until the oldest has been overdue for timedOutGrace.
func findTimedOut(pool *supervisor.Node, now time.Time) timedOut {
	var oldest timedOut
	count := 0
	for _, n := range index(pool) {
		if n.Overdue.Count == 0 {
			continue
		}
		if count == 0 || n.Overdue.Since.Before(oldest.Since) {
			oldest = timedOut{n.Overdue, n.ID}
		}
		count += n.Overdue.Count
	}
	if now.Sub(oldest.Since) < timedOutGrace {
		return timedOut{}
	}
	oldest.Count = count
	return oldest
}

func (f *facts) ignoringTimeout() (cause, remedy string) {
	t := f.timedOut
	if t.Count == 0 {
		return "", ""
	}
	cause = fmt.Sprintf("%s did not stop after a timeout or cancellation. The oldest, %s (id %s), is %s overdue. "+
		"Such a job keeps its slot until the other jobs of its process have ended.",
		display.Quantity(t.Count, "job"), t.TaskName, t.Task, display.Span(f.now.Sub(t.Since)))
	remedy = fmt.Sprintf("Set timeouts on the calls that block in %s, or run it in a pool with one job per process. "+
		"`magne-actors worker kill %s` ends the job now, but also interrupts the other jobs of that worker.", t.TaskName, t.worker)
	return cause, remedy
}
