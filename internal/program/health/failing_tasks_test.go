package health_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

func TestWarningsAboutFailingTasks(t *testing.T) {
	for name, c := range map[string]struct {
		pool           string
		tasks, minutes int
		retries        int64
		want           int
		lastSays       string
	}{
		"after a success":      {"p", 1, 1, 0, 1, `The task "t0" has had 7 failed attempts and no success on this instance since 12:00. Last error: refused`},
		"after a restart":      {"p", 2, 1, 0, 2, "may have begun earlier"},
		"many tasks":           {"p", 30, 1, 0, 10, "the first 10 of 30"},
		"retries are waiting":  {"p", 1, 10, 3, 1, ""},
		"retries were removed": {"p", 1, 10, 0, 0, ""},
		"the built-in pool":    {jobstore.Queue, 1, 1, 0, 0, ""},
	} {
		var tasks []actors.FailingTask
		for i := range c.tasks {
			tasks = append(tasks, actors.FailingTask{Name: fmt.Sprint("t", i), FailedInARow: 7, First: noon, Last: noon, LastError: "refused", HasSucceeded: i == 0})
		}
		r := live(c.minutes, func(d *day) {
			d.finish(100, time.Second)
			d.Pool = c.pool
			d.Retrying = c.retries
			d.FailingTasks = tasks
		})
		got := control.Distinct(r.Work.Warnings)
		if len(got) != c.want || c.want > 0 && !strings.Contains(got[c.want-1].Cause, c.lastSays) {
			t.Errorf("%s: got %+v, want %d warnings and %q", name, got, c.want, c.lastSays)
		}
		if condition := r.Work.Pools[0].Condition; !r.Ready || condition != control.Works {
			t.Errorf("%s: got ready %v and the condition %s, want a pool that works", name, r.Ready, condition)
		}
	}
}

func TestAReplayIsAdvisedOnlyForATaskWithDeadLetters(t *testing.T) {
	r := live(1, func(d *day) {
		d.finish(100, time.Second)
		d.FailingTasks = []actors.FailingTask{{Name: "retried", First: noon, Last: noon}, {Name: "dead", First: noon, Last: noon, DeadLetters: 1}}
	})
	got := control.Distinct(r.Work.Warnings)
	if len(got) != 2 {
		t.Fatalf("got %+v, want two warnings", got)
	}
	for _, w := range got {
		if advised := strings.Contains(w.Remedy, "dlq replay"); advised != (w.Task == "dead") {
			t.Errorf("%s: got the remedy %q", w.Task, w.Remedy)
		}
	}
}
