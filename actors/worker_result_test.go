package actors

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

// logLines collects the lines of a text log.
type logLines struct {
	mu    sync.Mutex
	lines []string
}

func (l *logLines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

// count returns how many lines contain all the parts.
func (l *logLines) count(parts ...string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines {
		if !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(line, part) }) {
			n++
		}
	}
	return n
}

// withResults is like withSteps, and also gives the test the warnings of the log.
func withResults(t *testing.T, tasks map[string]task.HandlerFunc, test func(*stepsRig, *logLines)) {
	path := filepath.Join(t.TempDir(), "jobs.db")
	synctest.Test(t, func(t *testing.T) {
		db, err := database.Open("sqlite:"+path, database.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		r := &stepsRig{db: db}
		if r.records, err = jobstore.Open(t.Context(), db, jobstore.Options{}); err != nil {
			t.Fatal(err)
		}
		log := new(logLines)
		r.rig = start(t, Pool{Name: "work", Store: true, Workers: 4, Mux: handlers(tasks)}, func(o *Options) {
			o.Store = (*store.Store)(r.records)
			o.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		})
		defer func() { r.expect(r.finish()) }()
		test(r, log)
	})
}

func returning(value any) task.HandlerFunc {
	return func(ctx context.Context, _ *task.Message) error {
		task.Return(ctx, value)
		return nil
	}
}

// runToEnd runs a job until it is done.
func (r *stepsRig) runToEnd(id, name string) {
	r.t.Helper()
	r.send(id, name)
	r.awaitState(id, jobstore.Done)
}

func TestDroppedResultsAreCountedAndLoggedOnceAMinuteForEachTask(t *testing.T) {
	withResults(t, map[string]task.HandlerFunc{
		"fits":  returning(strings.Repeat("a", DefaultMaxBody-2)),
		"large": returning(strings.Repeat("a", DefaultMaxBody-1)),
		"nan":   returning(math.NaN()),
	}, func(r *stepsRig, log *logLines) {
		for _, name := range []string{"fits", "large", "nan"} {
			r.runToEnd(name+"1", name)
			r.runToEnd(name+"2", name)
		}
		r.want("counts", fmt.Sprint(r.stats().DroppedResults), "map[large:2 nan:2]")
		r.want("lines", log.count(), 2)
		r.want("lines about max_body", log.count("task=large", "task_id=large1", "has 1048577 bytes", "max_body is 1048576"), 1)
		r.want("lines about JSON", log.count("task=nan", "NaN"), 1)

		wait(50 * time.Second)
		r.runToEnd("early", "large")
		r.want("lines within the minute", log.count("task=large"), 1)
		wait(10 * time.Second)
		r.runToEnd("due", "large")
		r.want("lines after the minute", log.count("task_id=due", "total=4"), 1)
	})
}

func TestAResultThatNothingTakesIsNotDropped(t *testing.T) {
	withResults(t, map[string]task.HandlerFunc{
		"nan":  returning(math.NaN()),
		"last": returning(nil),
		"fails": func(ctx context.Context, _ *task.Message) error {
			task.Return(ctx, math.NaN())
			return task.Discard(errors.New("no"))
		},
	}, func(r *stepsRig, log *logLines) {
		r.send("", "nan") // without an id, it has no record
		r.send("fails", "fails")
		chain := broker.Publication{Body: []byte(`{"task":"nan","then":[{"task":"last"}]}`)}
		chain.MessageID = "unused"
		chain.Headers = map[string]any{"x-magne-needs": "then"}
		r.broker.Put("work", chain)
		r.within(time.Minute, "all jobs have ended", func() bool { return r.stats().Acked == 3 && r.stats().DeadLettered == 1 })
		r.want("tasks with dropped results", len(r.stats().DroppedResults), 0)
		r.want("lines", log.count("dropped"), 0)
	})
}

func TestTheDroppedResultsOfMembersAreCounted(t *testing.T) {
	gather := func(name string, n int) task.HandlerFunc {
		return func(ctx context.Context, _ *task.Message) error {
			_, err := task.Gather(ctx, "all", time.Hour, slices.Repeat([]task.Job{{Name: name}}, n))
			return err
		}
	}
	withResults(t, map[string]task.HandlerFunc{
		"page":   returning(strings.Repeat("a", 1_000_000)),
		"book":   gather("page", 10),
		"nan":    returning(math.NaN()),
		"scores": gather("nan", 3),
	}, func(r *stepsRig, log *logLines) {
		r.runToEnd("book", "book")
		r.runToEnd("scores", "scores")
		r.within(time.Minute, "the members' tasks have the counts", func() bool {
			return fmt.Sprint(r.stats().DroppedResults) == "map[nan:3 page:2]"
		})
		r.want("lines about the limit", log.count("task=page", "has 1000002 bytes", "8 MiB"), 1)
	})
}

func TestTheFirstCutProgressOfEachTaskIsLogged(t *testing.T) {
	report := func(size int) task.HandlerFunc {
		return func(ctx context.Context, _ *task.Message) error {
			task.Progress(ctx, 1, strings.Repeat("a", size))
			return nil
		}
	}
	withResults(t, map[string]task.HandlerFunc{"fits": report(1024), "a": report(1025), "b": report(5000)}, func(r *stepsRig, log *logLines) {
		for i, name := range []string{"fits", "a", "a", "b"} {
			r.runToEnd(fmt.Sprint(i), name)
		}
		r.want("lines", log.count(), 2)
		r.want("lines about a", log.count("progress message is cut", "task=a task_id=1", "limit_bytes=1024"), 1)
		r.want("lines about b", log.count("progress message is cut", "task=b"), 1)
	})
}
