package actors

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// stepsRig is a rig whose pool keeps records in SQLite.
type stepsRig struct {
	*rig
	db      *sql.DB
	records *jobstore.Store
}

// withSteps runs a test in a synctest bubble, with a pool for the queue "work".
func withSteps(t *testing.T, o jobstore.Options, tasks map[string]task.HandlerFunc, test func(*stepsRig)) {
	withMux(t, o, handlers(tasks), test)
}

func withMux(t *testing.T, o jobstore.Options, mux *task.Mux, test func(*stepsRig)) {
	path := filepath.Join(t.TempDir(), "jobs.db")
	synctest.Test(t, func(t *testing.T) {
		db, err := database.Open("sqlite:"+path, database.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		r := &stepsRig{db: db}
		if r.records, err = jobstore.Open(t.Context(), db, o); err != nil {
			t.Fatal(err)
		}
		retry := Retry{MaxAttempts: 3, Backoff: supervisor.Backoff{Initial: time.Second, Max: time.Second}}
		r.rig = start(t, Pool{Name: "work", Store: true, Workers: 4, Retry: retry, Mux: mux}, func(o *Options) {
			o.Store = (*store.Store)(r.records)
			o.Logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
		})
		defer func() {
			if err := r.finish(); err != nil {
				t.Error(err)
			}
		}()
		test(r)
	})
}

func (r *stepsRig) send(id, name string) {
	p := broker.Publication{Body: fmt.Appendf(nil, `{"task":%q}`, name)}
	p.MessageID = id
	r.broker.Put("work", p)
}

func (r *stepsRig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *stepsRig) exec(statement string) {
	r.t.Helper()
	_, err := r.db.ExecContext(r.t.Context(), statement)
	r.check(err)
}

func (r *stepsRig) rows(from string) (n int) {
	r.t.Helper()
	r.check(r.db.QueryRowContext(r.t.Context(), "SELECT COUNT(*) FROM "+from).Scan(&n))
	return n
}

func (r *stepsRig) get(id string) jobstore.Record {
	r.t.Helper()
	found, err := r.records.Get(r.t.Context(), id)
	r.check(err)
	return found
}

func (r *stepsRig) signal(id, name, value string) {
	r.t.Helper()
	_, err := r.records.Signal(r.t.Context(), id, name, []byte(value))
	r.check(err)
}

// within lets time pass until the condition holds. Each simulated second costs a few statements.
func (r *stepsRig) within(limit time.Duration, what string, holds func() bool) {
	r.t.Helper()
	for begin := time.Now(); !holdsWhenIdle(holds); wait(50 * time.Millisecond) {
		if time.Since(begin) > limit {
			r.t.Fatalf("not within %v: %s", limit, what)
		}
	}
}

func (r *stepsRig) awaitState(id string, state jobstore.State) {
	r.t.Helper()
	r.within(2*time.Minute, id+" is "+string(state), func() bool { return r.get(id).State == state && r.broker.Unsettled() == 0 })
}

func (r *stepsRig) awaitSuspended(n int) {
	r.t.Helper()
	r.within(time.Minute, "the jobs are suspended", func() bool { return r.rows("magne_suspended") == n && r.broker.Unsettled() == 0 })
}

// replayed returns the replay of the last message in a queue, with another task name unless that is empty.
func (r *stepsRig) replayed(queue, name string) broker.Publication {
	r.t.Helper()
	all := r.broker.Ready(queue)
	last := all[len(all)-1]
	p, err := dlq.Replay(&broker.Delivery{Properties: last.Properties, Body: last.Body}, "work", 0, time.Now())
	r.check(err)
	if name != "" {
		p.Body = fmt.Appendf(nil, `{"task":%q}`, name)
	}
	return *p
}

func (r *stepsRig) overdue() string {
	for _, w := range r.system.records.resumer.Warnings() {
		return w.Cause
	}
	return ""
}

func (r *stepsRig) want(what string, got, want any) {
	r.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		r.t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func countStep(ctx context.Context, name string, n *atomic.Int64) error {
	_, err := task.Step(ctx, name, func(context.Context) (int64, error) { return n.Add(1), nil })
	return err
}

// chargeAndWait returns a task that runs one step, and then waits for the signal "go".
func chargeAndWait(charges *atomic.Int64) task.HandlerFunc {
	return func(ctx context.Context, _ *task.Message) error {
		if err := countStep(ctx, "charge", charges); err != nil {
			return err
		}
		_, err := task.WaitFor[any](ctx, "go", 30*24*time.Hour)
		return err
	}
}

func TestJobIsRequeuedIfTheStoreRefusesItsSuspension(t *testing.T) {
	var r *stepsRig
	var runs atomic.Int64
	withSteps(t, jobstore.Options{}, map[string]task.HandlerFunc{"order": func(ctx context.Context, _ *task.Message) error {
		if runs.Add(1) == 1 { // another attempt takes over, and its instance crashes
			r.exec("UPDATE magne_job SET claim = 7, version = version + 1, until = 0")
		}
		return task.Sleep(ctx, "pause", time.Second)
	}}, func(rig *stepsRig) {
		r = rig
		r.send("a", "order")
		r.awaitState("a", jobstore.Done)
		r.want("requeued messages", r.broker.Settled(broker.Requeue), 1)
	})
}

func TestDueJobStaysInTheStoreUntilTheBrokerConfirmsIt(t *testing.T) {
	withSteps(t, jobstore.Options{}, map[string]task.HandlerFunc{"order": chargeAndWait(new(atomic.Int64))}, func(r *stepsRig) {
		r.send("a", "order")
		r.awaitSuspended(1)
		r.broker.Refuse(broker.ErrRefused)
		r.signal("a", "go", "1")
		r.within(time.Minute, "there is a warning", func() bool { return r.overdue() != "" })
		r.want("suspended jobs", r.rows("magne_suspended"), 1)
		r.broker.Refuse(nil)
		r.awaitState("a", jobstore.Done)
	})
}

func TestStepsAndSuspendedJobsAreSyncedToDisk(t *testing.T) {
	withSteps(t, jobstore.Options{}, map[string]task.HandlerFunc{"order": chargeAndWait(new(atomic.Int64))}, func(r *stepsRig) {
		r.exec("CREATE TABLE writes (synchronous INTEGER)")
		const note = " BEGIN INSERT INTO writes SELECT synchronous FROM pragma_synchronous; END"
		r.exec("CREATE TRIGGER step AFTER INSERT ON magne_step WHEN new.value IS NOT NULL" + note)
		r.exec("CREATE TRIGGER suspended AFTER INSERT ON magne_suspended" + note)
		r.send("a", "order")
		r.awaitSuspended(1)
		r.want("synced writes", r.rows("writes WHERE synchronous = 2"), 2)
		r.want("other writes", r.rows("writes WHERE synchronous <> 2"), 0)
	})
}

func TestStepsOutlastARetryThatWaitsLongerThanKeep(t *testing.T) {
	var charges, runs atomic.Int64
	withSteps(t, jobstore.Options{Keep: time.Second}, map[string]task.HandlerFunc{"order": func(ctx context.Context, _ *task.Message) error {
		if err := countStep(ctx, "charge", &charges); err != nil || runs.Add(1) > 1 {
			return err
		}
		return errors.New("the first attempt fails")
	}}, func(r *stepsRig) {
		r.send("a", "order")
		r.within(time.Minute, "the first attempt has run", func() bool { return runs.Load() == 1 })
		r.check(r.system.Pause(r.t.Context(), "work"))
		wait(30 * time.Second)
		r.check(r.system.Resume(r.t.Context(), "work"))
		r.within(time.Minute, "the second attempt has run", func() bool { return runs.Load() == 2 })
		r.want("charges", charges.Load(), 1)
		r.within(time.Minute, "the steps expire after the job", func() bool { return r.rows("magne_step") == 0 })
	})
}

func TestStepsFollowAJobWhoseTaskIsRenamed(t *testing.T) {
	var charges atomic.Int64
	var renamed atomic.Bool
	withSteps(t, jobstore.Options{}, map[string]task.HandlerFunc{"new": chargeAndWait(&charges), "old": func(ctx context.Context, m *task.Message) error {
		if renamed.Load() {
			return task.ErrUnknown
		}
		return chargeAndWait(&charges)(ctx, m)
	}}, func(r *stepsRig) {
		r.send("a", "old")
		r.awaitSuspended(1)
		renamed.Store(true)
		r.signal("a", "go", "1")
		r.awaitState("a", jobstore.Failed)
		r.broker.Put("work", r.replayed("dead", "new"))
		r.awaitState("a", jobstore.Done)
		r.want("charges", charges.Load(), 1)
	})
}

func TestWokenJobWithoutAConsumerRaisesAWarningAndCanBeMoved(t *testing.T) {
	for _, hasReference := range []bool{true, false} {
		var charges atomic.Int64
		withSteps(t, jobstore.Options{}, map[string]task.HandlerFunc{"order": chargeAndWait(&charges)}, func(r *stepsRig) {
			r.send("a", "order")
			r.awaitSuspended(1)
			r.exec("UPDATE magne_suspended SET queue = 'old'")
			r.exec("UPDATE magne_job SET queue = 'old'")
			r.signal("a", "go", "1")
			r.within(time.Minute, "there is a warning", func() bool { return strings.Contains(r.overdue(), "The queue old has no consumer") })
			moved := r.replayed("old", "")
			if !hasReference {
				delete(moved.Headers, "x-magne-record")
			}
			r.broker.Put("work", moved)
			r.awaitState("a", jobstore.Done)
			r.want("charges", charges.Load(), 1)
			r.within(time.Minute, "the warning is gone", func() bool { return r.overdue() == "" })
		})
	}
}

func TestWokenJobInTheQueueOfAnotherInstanceRaisesNoWarning(t *testing.T) {
	withSteps(t, jobstore.Options{}, map[string]task.HandlerFunc{"order": chargeAndWait(new(atomic.Int64))}, func(r *stepsRig) {
		other, err := r.broker.Dial(r.t.Context())
		r.check(err)
		defer other.Close(r.t.Context())
		_, err = other.Consume(r.t.Context(), broker.Source{Queue: broker.Queue{Name: "other"}, Credit: 1})
		r.check(err)
		r.send("a", "order")
		r.awaitSuspended(1)
		r.exec("UPDATE magne_suspended SET queue = 'other'")
		r.exec("UPDATE magne_job SET queue = 'other'")
		r.signal("a", "go", "1")
		wait(time.Minute)
		r.want("warning", r.overdue(), "")
	})
}

func TestDueJobsThatCannotBePublishedDoNotDelayAnotherQueue(t *testing.T) {
	withSteps(t, jobstore.Options{}, map[string]task.HandlerFunc{"order": chargeAndWait(new(atomic.Int64))}, func(r *stepsRig) {
		r.send("a", "order")
		r.awaitSuspended(1)
		r.exec(`WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000)
		INSERT INTO magne_suspended SELECT 'other' || i, 1, 'other', 'signal', i, 0, 'damaged' FROM n`)
		r.signal("a", "go", "1")
		r.within(time.Second, "the job has ended", func() bool { return r.get("a").State == jobstore.Done })
		r.want("jobs of the other queue that were tried before", r.rows("magne_suspended WHERE retry > 0"), 200)
		r.within(time.Minute, "the later ones are tried too", func() bool { return r.rows("magne_suspended WHERE retry > 0") > 200 })
	})
}

func TestCancelEndsASuspendedJob(t *testing.T) {
	withSteps(t, jobstore.Options{}, map[string]task.HandlerFunc{"order": chargeAndWait(new(atomic.Int64))}, func(r *stepsRig) {
		r.send("a", "order")
		r.awaitSuspended(1)
		n, err := r.system.Cancel(r.t.Context(), "a")
		r.want("cancelled jobs and error", []any{n, err}, "[1 <nil>]")
		r.within(time.Second, "the job is a dead letter", func() bool { return r.broker.Len("dead") == 1 })
		for _, id := range []string{"a", "unknown"} {
			if _, err := r.system.Cancel(r.t.Context(), id); !errors.Is(err, supervisor.ErrNotFound) {
				r.t.Errorf("%s: got %v, want ErrNotFound", id, err)
			}
		}
		r.want("state of the unknown id", r.get("unknown").State, jobstore.Unknown)
	})
}

func TestNoStepStartsAfterACancellationInTheStore(t *testing.T) {
	var r *stepsRig
	var shipments atomic.Int64
	withSteps(t, jobstore.Options{}, map[string]task.HandlerFunc{"order": func(ctx context.Context, m *task.Message) error {
		_, err := task.Step(ctx, "charge", func(ctx context.Context) (jobstore.Record, error) { return r.records.Cancel(ctx, m.ID) })
		return errors.Join(err, countStep(ctx, "ship", &shipments))
	}}, func(rig *stepsRig) {
		r = rig
		r.send("a", "order")
		r.awaitState("a", jobstore.Cancelled)
		r.want("shipments", shipments.Load(), 0)
	})
}

func TestJobContinuesAfterItsSignalsHaveReachedTheLimit(t *testing.T) {
	var charges atomic.Int64
	withSteps(t, jobstore.Options{}, map[string]task.HandlerFunc{"order": func(ctx context.Context, m *task.Message) error {
		return errors.Join(chargeAndWait(&charges)(ctx, m), countStep(ctx, "ship", &charges))
	}}, func(r *stepsRig) {
		r.send("a", "order")
		r.awaitSuspended(1)
		large := `"` + strings.Repeat("a", 1<<20-2) + `"`
		for i := range 8 {
			r.signal("a", fmt.Sprint("unused", i), large)
		}
		for value, reason := range map[string]string{large: "8 MiB", strings.Repeat("[", 63) + strings.Repeat("]", 63): "nested deeper"} {
			if _, err := r.records.Signal(r.t.Context(), "a", "more", []byte(value)); !errors.Is(err, jobstore.ErrInvalid) || !strings.Contains(err.Error(), reason) {
				r.t.Errorf("got %v, want ErrInvalid with %q", err, reason)
			}
		}
		r.signal("a", "go", large)
		r.awaitState("a", jobstore.Done)
		r.want("steps", charges.Load(), 2)
	})
}

func TestMemberWhoseResultDoesNotFitEndsWithAnError(t *testing.T) {
	var records atomic.Value
	withSteps(t, jobstore.Options{}, map[string]task.HandlerFunc{
		"page": func(ctx context.Context, _ *task.Message) error {
			task.Return(ctx, strings.Repeat("a", 1_000_000))
			return nil
		},
		"book": func(ctx context.Context, _ *task.Message) error {
			value, err := task.Gather(ctx, "pages", time.Hour, slices.Repeat([]task.Job{{Name: "page"}}, 10))
			records.Store(string(value))
			return errors.Join(err, countStep(ctx, "print", new(atomic.Int64)))
		},
	}, func(r *stepsRig) {
		r.send("a", "book")
		r.awaitState("a", jobstore.Done)
		r.want("members that are done", strings.Count(records.Load().(string), `"state":"done"`), 10)
		r.want("members without their result", strings.Count(records.Load().(string), `"kind":"result"`), 2)
	})
}
