package health_test

import (
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/program/health"
	"github.com/magne-actors/magne-actors/supervisor"
)

func TestJobsThatIgnoreTheirTimeoutAreNamed(t *testing.T) {
	for name, c := range map[string]struct {
		overdue time.Duration
		hanging int
		want    string
	}{
		"briefly overdue":        {time.Second, 0, ""},
		"overdue":                {10 * time.Second, 0, "tasks_ignore_timeout"},
		"overdue for long":       {time.Hour, 3, "tasks_ignore_timeout"},
		"another job is hanging": {time.Hour, 4, "tasks_ignore_timeout tasks_hanging"},
	} {
		pool := &supervisor.Node{ID: "p", Children: []*supervisor.Node{
			{ID: "p/1", Overdue: supervisor.Overdue{Count: 2, Task: "8", TaskName: "resize", Since: noon}},
			{ID: "p/2", Overdue: supervisor.Overdue{Count: 1, Task: "7", TaskName: "fetch", Since: noon.Add(-c.overdue)}},
		}}
		judge := health.Judge{StuckAfter: time.Minute}
		found := judge.Judge(health.Input{
			Now: noon, Pools: []actors.PoolStats{{Pool: "p", Consuming: true, Running: 5}, {Pool: "other", Consuming: true}},
			Tree:    &supervisor.Node{Children: []*supervisor.Node{pool, {ID: "other"}}},
			Overdue: func(string, time.Duration) (int, actors.Task) { return c.hanging, actors.Task{Since: noon} },
		}).Found
		var kinds []string
		for _, w := range found {
			kinds = append(kinds, w.Kind)
		}
		if got := strings.Join(kinds, " "); got != c.want {
			t.Errorf("%s: got the warnings %q, want %q", name, got, c.want)
		}
		for _, want := range []string{"3 jobs", "fetch (id 7)", "worker kill p/2"} {
			if len(found) > 0 && !strings.Contains(found[0].Cause+found[0].Remedy, want) {
				t.Errorf("%s: got %+v, want %q in it", name, found[0], want)
			}
		}
	}
}
