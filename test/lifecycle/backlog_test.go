package lifecycle

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

var (
	backlogs = flag.Int("backlogs", 10, "how many sequences TestBacklogs runs")
	shrink   = flag.Bool("shrink", false, "remove the steps that a failure of TestBacklogs does not need")
)

func simulateBacklog(t *testing.T, s backlogSequence) (h *backlogHistory) {
	t.Helper()
	inVirtualTime(t, s.millis, s.millis, s.instances, func(ctx context.Context, c *cluster) { h = c.testBacklog(ctx, s) })
	return h
}

func TestBacklogs(t *testing.T) {
	for n := range uint64(*backlogs) {
		seed := testenv.Seed() + n
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if n > 0 {
				testenv.Slow(t)
			}
			h := simulateBacklog(t, drawBacklog(seed))
			if len(h.violations) > 0 {
				t.Fatal(shrunk(t, h))
			}
			t.Log(h)
		})
	}
}

// shrunk removes each step without which the same rules are violated, if the flag asks for that.
func shrunk(t *testing.T, h *backlogHistory) *backlogHistory {
	t.Helper()
	for i := len(h.steps) - 1; *shrink && i >= 0; i-- {
		s := h.backlogSequence
		s.steps = slices.Delete(slices.Clone(s.steps), i, i+1)
		if shorter := simulateBacklog(t, s); slices.Equal(shorter.violatedRules(), h.violatedRules()) {
			h = shorter
		}
	}
	return h
}

func TestKnownBacklogs(t *testing.T) {
	for name, s := range map[string]backlogSequence{
		"the workers are slower than the rate limit": {1, 0, false, []backlogStep{
			{op: setLimits, limit: 20},
			{after: 3, op: send, task: limited, jobs: 120, keys: 1, millis: 1100},
		}},
		"the jobs of one key, one at a time": {1, 1, false, []backlogStep{
			{op: send, task: serial, jobs: 100, keys: 1, millis: 300},
		}},
		"a job that outlasts the shutdown": {1, 1, false, []backlogStep{
			{op: send, task: serial, jobs: 3, keys: 1, millis: longMillis},
			{after: 2, op: restart},
		}},
		"many keys that may start": {1, 1, false, []backlogStep{
			{op: send, task: serial, jobs: 105, keys: 35, millis: 1100},
			otherJob(3),
		}},
		"a purge while the pool reads a burst": {1, 2, false, []backlogStep{
			{op: pause},
			{op: send, task: limited, jobs: 400, keys: 1, millis: 100},
			{op: resume},
			{op: purge},
		}},
		"jobs that are sent during a purge": {1, 1, false, []backlogStep{
			{op: send, task: limited, jobs: 150, keys: 1, millis: 100},
			{after: 4, op: purge, task: limited, jobs: 12},
		}},
		"jobs that are sent during the purge of a paused pool": {1, 2, false, []backlogStep{
			{op: send, task: limited, jobs: 100, keys: 1, millis: 100},
			{after: 4, op: send, task: limited, jobs: 100, keys: 1, millis: 100},
			{op: pause},
			{op: purge, task: limited, jobs: 12},
		}},
		"duplicates of a long unique job": {1, 1, false, []backlogStep{
			{op: send, task: unique, jobs: 70, keys: 1, millis: 15000},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			if h := simulateBacklog(t, s); len(h.violations) > 0 {
				t.Error(h)
			}
		})
	}
}
