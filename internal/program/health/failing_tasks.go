package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// maxTaskWarnings limits the warnings about the tasks of one pool, because an outage can make all of them fail.
const maxTaskWarnings = 10

// failingTasks returns a warning for each task that keeps failing. They do not change the pool's condition.
func (f *facts) failingTasks() (all []supervisor.Warning) {
	w := f.work
	if w.Pool == jobstore.Queue { // its errors are replies to requests
		return nil
	}
	tasks := slices.DeleteFunc(slices.Clone(f.stats.FailingTasks), func(t actors.FailingTask) bool {
		return w.Retrying+w.OwnRetries == 0 && f.now.Sub(t.Last) >= failingMinutes*time.Minute // its retries were cancelled or purged
	})
	for _, t := range tasks[:min(len(tasks), maxTaskWarnings)] {
		cause := fmt.Sprintf("The task %q has had %s and no success on this instance since %s.",
			t.Name, display.Quantity(t.FailedInARow, "failed attempt"), display.Clock(t.First, f.now))
		if !t.HasSucceeded {
			cause += " The instance counts only since it started the pool, so the failures may have begun earlier."
		}
		if len(all) == maxTaskWarnings-1 && len(tasks) > maxTaskWarnings {
			cause += fmt.Sprintf(" Only the first %d of %d failing tasks are shown.", maxTaskWarnings, len(tasks))
		}
		all = append(all, supervisor.Warning{
			Kind: warning.TaskKeepsFailing, Name: w.Pool, Task: t.Name,
			Cause: cause + detail("Last error", t.LastError), Remedy: f.failureRemedy(t.DeadLetters > 0, "--task "+display.ShellWord(t.Name)),
		})
	}
	return all
}
