package lifecycle

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// This file has the fillers: jobs that the model does not check, and that keep the slots busy.

// The fillers that a job can be sent behind.
const (
	shortJobs  = "short jobs"  // the job is claimed early, and starts
	mediumJobs = "medium jobs" // short jobs and then a medium one for each slot, so that the early claim is used late
	longJobs   = "long jobs"   // short jobs and then a long one for each slot, so that the early claim is undone
)

const (
	shortFiller  = 50 * time.Millisecond
	mediumFiller = 180 * time.Millisecond
	longFiller   = 1500 * time.Millisecond
)

type fillerArguments struct{ Duration time.Duration }

var filler = magne.Job[fillerArguments]{Name: "filler", Queue: "work"}

func (c *cluster) runFiller(_ context.Context, a fillerArguments) error {
	c.mu.Lock()
	c.fillers = append(c.fillers, &run{start: c.now(), end: c.now() + a.Duration})
	c.mu.Unlock()
	elapse(a.Duration)
	return nil
}

func (c *cluster) sendFillers(ctx context.Context, kind string) {
	allSlots := slots * len(c.instances)
	all := slices.Repeat([]fillerArguments{{shortFiller}}, 3*allSlots)
	if then, ok := map[string]time.Duration{mediumJobs: mediumFiller, longJobs: longFiller}[kind]; ok {
		all = append(all, slices.Repeat([]fillerArguments{{then}}, allSlots)...)
	}
	must(filler.SendMany(ctx, c.instances[0], all))
}

// awaitLongFillers waits until medium or long fillers have all slots. It gives up after a second, because the pools may be paused.
func (c *cluster) awaitLongFillers(sent time.Duration) {
	for full := false; !full && c.now() < sent+time.Second; elapse(10 * time.Millisecond) {
		c.mu.Lock()
		full = len(filter(c.fillers, func(r *run) bool { return r.end > c.now()+shortFiller })) >= slots*len(c.instances)
		c.mu.Unlock()
	}
}

// logUndos makes SQLite write the id of each undone claim to the table undone. A pool of Go functions undoes only
// early claims.
func (c *cluster) logUndos(ctx context.Context) {
	must(must(jobstore.Open(ctx, c.db, jobstore.Options{})).Get(ctx, "a")) // creates the tables
	must(c.db.ExecContext(ctx, `CREATE TABLE undone (id TEXT);
		CREATE TRIGGER log_undo AFTER UPDATE ON magne_job WHEN old.state = 'running' AND new.started IS NULL
		BEGIN INSERT INTO undone VALUES (new.id); END`))
}

func (c *cluster) count(ctx context.Context, from string) (n int) {
	check(c.db.QueryRowContext(ctx, "SELECT COUNT(*) FROM "+from).Scan(&n))
	return n
}

func TestSequencesReachEarlyClaimsAndTheirUndo(t *testing.T) {
	testenv.Slow(t)
	const examples = 24
	var withFillers, undone int
	for seed := range examples {
		s := rapid.Custom(drawSequence).Example(seed)
		if !s.hasFillers {
			continue
		}
		withFillers++
		inVirtualTime(t, s.brokerMillis, s.storeMillis, 1, func(ctx context.Context, c *cluster) {
			c.logUndos(ctx)
			if h := c.test(ctx, s.steps, 500*time.Millisecond); h.violations != nil {
				t.Errorf("%#v\n%v", s, h)
			}
			undone += min(c.count(ctx, "undone WHERE id IN ('a', 'b', 'c')"), 1)
		})
	}
	t.Logf("of %d sequences, %d have fillers, and %d undo a claim of the model's ids", examples, withFillers, undone)
	if undone < 2 {
		t.Errorf("got %d sequences with an undo, want at least 2", undone)
	}
}

func TestSequencesThatStopAJobWithAnEarlyClaim(t *testing.T) {
	for _, op := range []string{jobCancel, cancelHere, cancelAll, replace} {
		for _, behind := range []string{mediumJobs, longJobs} {
			for instances := 1; instances <= 2; instances++ {
				t.Run(fmt.Sprint(op, " behind ", behind, " on ", instances), func(t *testing.T) {
					if behind == longJobs {
						testenv.Slow(t)
					}
					s := sequence{storeMillis: 1}
					for _, id := range []string{"a", "b", "c"} {
						s.steps = append(s.steps, step{after: 5, op: send, id: id, task: ordinary, behind: behind}, step{op: op, id: id, task: ordinary})
					}
					if h := simulate(t, s, instances); h.violations != nil {
						t.Errorf("%#v\n%v", s, h)
					}
				})
			}
		}
	}
}

func TestSequencesWithEarlyClaimsOnTwoInstances(t *testing.T) {
	testenv.Slow(t)
	for seed := range 8 {
		if s := rapid.Custom(drawSequence).Example(seed); s.hasFillers {
			if h := simulate(t, s, 2); h.violations != nil {
				t.Errorf("%#v\n%v", s, h)
			}
		}
	}
}
