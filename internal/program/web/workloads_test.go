package web

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/health"
	"github.com/magne-actors/magne-actors/internal/test/fakebroker"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// workload is the jobs of one task. They run on a real pool with records, on a simulated clock.
type workload struct {
	jobs    int
	every   time.Duration // 0 sends all jobs at once
	durable bool
	run     func(ctx context.Context, job, attempt int) error
	restart time.Duration // when the instance is restarted; the workload then runs for an hour instead of ten minutes

	// The times from which the warning and the table must name the task. With 0 they must never do so.
	warnedBy, markedBy time.Duration
	stepRetries        int64 // at the end
}

var (
	errRefused  = errors.New("refused")
	errNotReady = task.Retry(errors.New("not ready"), 20*time.Second)
)

func after(d time.Duration, err error) error {
	<-time.After(d)
	return err
}

func failsIf(fails bool, err error) error { return after(10*time.Millisecond, errorIf(fails, err)) }

func runStep(ctx context.Context, name string, err error) error {
	_, err = task.Step(ctx, name, func(context.Context) (bool, error) { return true, after(10*time.Millisecond, err) })
	return err
}

// since returns a function that tells how long ago it was first called for a job.
func since() func(job int) time.Duration {
	first := make([]time.Time, 1000)
	return func(job int) time.Duration {
		if first[job].IsZero() {
			first[job] = time.Now()
		}
		return time.Since(first[job])
	}
}

func errorIf(fails bool, err error) error {
	if fails {
		return err
	}
	return nil
}

func chargeAndShip(ctx context.Context, err error) error {
	if err := runStep(ctx, "charge", nil); err != nil {
		return err
	}
	return runStep(ctx, "ship", err)
}

func healthyWorkloads() map[string]workload {
	pollingFor, stepsFor, outageFor := since(), since(), since()
	return map[string]workload{
		"a batch of mixed durations": {jobs: 100, run: func(_ context.Context, job, _ int) error {
			if rand.New(rand.NewPCG(1, uint64(job))).Float64() < 0.4 {
				return after(500*time.Millisecond, nil)
			}
			return after(10*time.Millisecond, nil)
		}},
		"three timeouts in a batch": {jobs: 200, run: func(_ context.Context, job, _ int) error {
			if job == 17 || job == 101 || job == 160 {
				return after(10*time.Second, context.DeadlineExceeded)
			}
			return after(10*time.Millisecond, nil)
		}},
		"rare timeouts": {jobs: 150, every: 3 * time.Second, run: func(_ context.Context, job, _ int) error {
			if job%20 == 7 {
				return after(10*time.Second, context.DeadlineExceeded)
			}
			return nil
		}},
		"bad jobs of a batch, and a restart": {jobs: 100, restart: 5 * time.Minute, run: func(_ context.Context, job, _ int) error {
			return failsIf(job%20 == 7, errRefused)
		}},
		"snoozes": {jobs: 10, run: func(context.Context, int, int) error { return errNotReady }},
		"one error before the snoozes": {jobs: 10, run: func(_ context.Context, _, attempt int) error {
			if attempt == 1 {
				return errRefused
			}
			return errNotReady
		}},
		"declined cards among sleeping jobs": {jobs: 150, every: 2 * time.Second, durable: true, run: func(ctx context.Context, job, _ int) error {
			if err := runStep(ctx, "charge", errorIf(job%25 == 24, task.Discard(errRefused))); err != nil {
				return err
			}
			return task.Sleep(ctx, "trial", 14*24*time.Hour)
		}},
		"a third of the cards is declined, and the last three": {jobs: 60, every: time.Second, durable: true, run: func(ctx context.Context, job, _ int) error {
			if err := runStep(ctx, "charge", errorIf(job%3 == 0 || job > 57, task.Discard(errRefused))); err != nil {
				return err
			}
			return task.Sleep(ctx, "trial", 14*24*time.Hour)
		}},
		"declined cards after a sleep, in a loop": {jobs: 100, every: time.Second, durable: true, run: func(ctx context.Context, job, _ int) error {
			for round := range 3 {
				if err := task.Sleep(ctx, "month", []time.Duration{2 * time.Minute, 2 * time.Minute, 30 * 24 * time.Hour}[round]); err != nil {
					return err
				}
				if err := runStep(ctx, "charge", errorIf(job%25 == round, task.Discard(errRefused))); err != nil {
					return err
				}
			}
			return nil
		}},
		"a step that snoozes": {jobs: 10, durable: true, run: func(ctx context.Context, job, _ int) error {
			return chargeAndShip(ctx, errorIf(pollingFor(job) < 8*time.Minute, task.Retry(errors.New("not ready"), 2*time.Minute)))
		}},
		"each step fails once": {jobs: 5, durable: true, run: func(ctx context.Context, job, _ int) error {
			ctx = task.WithRetry(ctx, task.RetryPolicy{Initial: 10 * time.Second, Max: 10 * time.Second, Jitter: new(0.0)})
			current := int(stepsFor(job) / (10 * time.Second))
			for i := range 20 {
				if err := runStep(ctx, strconv.Itoa(i), errorIf(i == current, errRefused)); err != nil {
					return err
				}
			}
			return nil
		}},
		"a short outage of a step": {jobs: 20, durable: true, run: func(ctx context.Context, job, _ int) error {
			return chargeAndShip(ctx, errorIf(outageFor(job) < 10*time.Second, errRefused))
		}},
		"bad durable jobs of a batch fail for good": {jobs: 100, durable: true, run: func(ctx context.Context, job, _ int) error {
			ctx = task.WithRetry(ctx, task.RetryPolicy{MaxAttempts: 3, Initial: time.Minute})
			return chargeAndShip(ctx, errorIf(job%20 == 7, errRefused))
		}},
	}
}

func brokenWorkloads() map[string]workload {
	const soon = 2 * time.Minute
	failsFrom := func(first int, err error) func(context.Context, int, int) error {
		return func(_ context.Context, job, _ int) error { return failsIf(job >= first, err) }
	}
	stepFailsFrom := func(first int) func(context.Context, int, int) error {
		return func(ctx context.Context, job, _ int) error {
			return chargeAndShip(ctx, errorIf(job >= first, errRefused))
		}
	}
	return map[string]workload{
		"every job fails":           {jobs: 30, every: 3 * time.Second, run: failsFrom(0, errRefused), warnedBy: soon, markedBy: soon},
		"every job is discarded":    {jobs: 30, every: 10 * time.Second, run: failsFrom(1, task.Discard(errRefused)), warnedBy: soon, markedBy: soon},
		"a batch begins to fail":    {jobs: 60, run: failsFrom(20, errRefused), warnedBy: soon, markedBy: soon},
		"a failed batch, restarted": {jobs: 20, every: 3 * time.Second, run: failsFrom(1, errRefused), restart: 5 * time.Minute, warnedBy: soon, markedBy: soon},
		"a batch begins to time out": {jobs: 80, warnedBy: soon, markedBy: soon, run: func(_ context.Context, job, _ int) error {
			if job >= 20 {
				return after(10*time.Second, context.DeadlineExceeded)
			}
			return after(10*time.Millisecond, nil)
		}},
		"errors after snoozes": {jobs: 10, warnedBy: soon, markedBy: soon, run: func() func(context.Context, int, int) error {
			age := since()
			return func(_ context.Context, job, _ int) error {
				if age(job) < time.Second {
					return errNotReady
				}
				return errRefused
			}
		}()},
		// The warning counts the sleeps of new jobs as successes.
		"a step fails for good after a sleep": {jobs: 130, every: 5 * time.Second, durable: true, markedBy: soon, run: func(ctx context.Context, _, _ int) error {
			if err := task.Sleep(ctx, "trial", 22*time.Second); err != nil {
				return err
			}
			return runStep(ctx, "charge", task.Discard(errRefused))
		}},
		"a step always fails": {jobs: 30, every: 3 * time.Second, durable: true, run: stepFailsFrom(0), warnedBy: soon, markedBy: soon, stepRetries: 30},
		"a step begins to fail, restarted": {
			jobs: 20, every: 3 * time.Second, durable: true, run: stepFailsFrom(2), restart: 5 * time.Minute, warnedBy: soon, markedBy: soon, stepRetries: 18,
		},
	}
}

// workloadRig is a pool that runs a workload as the task "t", beside a task that works.
type workloadRig struct {
	t       *testing.T
	w       workload
	broker  *fakebroker.Broker
	records *jobstore.Store
	system  *actors.System
	judge   *health.Judge
	stop    func()
	runs    atomic.Int64
}

func (a *workloadRig) start() {
	mux := task.NewMux()
	mux.Handle("works", task.HandlerFunc(func(context.Context, *task.Message) error { return nil }))
	mux.Handle("t", task.HandlerFunc(func(ctx context.Context, m *task.Message) error {
		a.runs.Add(1)
		job, _ := strconv.Atoi(m.ID)
		return a.w.run(ctx, job, m.Attempt)
	}))
	mux.SetPolicy("t", task.Policy{Durable: a.w.durable})
	pool := actors.Pool{
		Name: "work", Queue: broker.Queue{Name: "work", Dead: &broker.Queue{Name: "dead"}}, Store: true, Workers: 8, Mux: mux,
		Retry: actors.Retry{MaxAttempts: 20, Backoff: supervisor.Backoff{Initial: time.Second, Max: 4 * time.Hour, Factor: 2, Jitter: 0.5}},
	}
	pool.Codec, _ = codec.ByName("json")
	system, err := actors.New(actors.Options{Dialer: a.broker, Store: (*store.Store)(a.records), Pools: []actors.Pool{pool}})
	if err != nil {
		a.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(a.t.Context())
	result := make(chan error)
	go func() { result <- system.Run(ctx) }()
	synctest.Wait()
	a.system = system
	a.judge = new(health.Judge)
	a.stop = func() {
		cancel()
		if err := <-result; err != nil {
			a.t.Error(err)
		}
	}
}

func (a *workloadRig) send(name, id string) {
	p := broker.Publication{Body: fmt.Appendf(nil, `{"task":%q}`, name)}
	p.MessageID = id
	a.broker.Put("work", p)
}

func (a *workloadRig) isWarnedOf() bool {
	report := a.judge.Judge(health.Input{Now: time.Now(), Tree: a.system.Tree(), Pools: a.system.Stats()})
	return slices.ContainsFunc(report.Work.Warnings, func(w supervisor.Warning) bool { return w.Task == "t" })
}

func (a *workloadRig) row() taskRow {
	summary, err := a.records.SummarizeTask(a.t.Context(), "t", time.Now().Add(-24*time.Hour))
	if err != nil {
		a.t.Fatal(err)
	}
	return taskRowOf("t", summary, time.Now())
}

// check compares the warning and the table of tasks with the workload, at the given time after its start.
func (a *workloadRig) check(at time.Duration) {
	wrong := func(got bool, by time.Duration) bool { return by == 0 && got || by > 0 && at >= by && !got }
	// Without records, an instance cannot tell a failed batch from its few bad jobs after a restart.
	hasForgotten := a.w.warnedBy > 0 && a.w.restart > 0 && at >= a.w.restart
	if got := a.isWarnedOf(); wrong(got, a.w.warnedBy) && !hasForgotten {
		a.t.Errorf("after %v: got a warning %t, with %+v", at, got, a.system.Stats()[0].FailingTasks)
	}
	if row := a.row(); wrong(row.Failing(), a.w.markedBy) {
		a.t.Errorf("after %v: got a mark %t, with %+v", at, row.Failing(), row.TaskSummary)
	}
}

func (a *workloadRig) run() {
	length := 10 * time.Minute
	if a.w.restart > 0 {
		length = time.Hour
	}
	sent := 0
	for at := time.Duration(0); at <= length && !a.t.Failed(); at += time.Second {
		for ; sent < a.w.jobs && time.Duration(sent)*a.w.every <= at; sent++ {
			a.send("t", strconv.Itoa(sent))
		}
		if at > 0 && at == a.w.restart {
			a.stop()
			a.start()
		}
		if at%time.Minute == 0 || at%(10*time.Second) == 0 && at < 10*time.Minute {
			a.send("works", at.String())
			a.check(at)
		}
		<-time.After(time.Second)
	}
	if got := a.runs.Load(); got < int64(a.w.jobs) {
		a.t.Errorf("got %d runs, want at least %d", got, a.w.jobs)
	}
	row := a.row()
	if row.StepRetries != a.w.stepRetries {
		a.t.Errorf("got %d jobs that retry a step, want %d", row.StepRetries, a.w.stepRetries)
	}
	totals := []time.Duration{sum(row.Recent), sum(row.Earlier)}
	if len(row.Recent) >= 50 && slices.Max(totals) > 2*slices.Min(totals)+time.Second {
		a.t.Errorf("got the durations %s and %s, want similar ones", row.Takes, row.Took)
	}
}

func sum(all []time.Duration) (total time.Duration) {
	for _, d := range all {
		total += d
	}
	return total
}

func runWorkloads(t *testing.T, all map[string]workload) {
	testenv.Slow(t)
	for name, w := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "jobs.db")
			synctest.Test(t, func(t *testing.T) {
				db, err := database.Open("sqlite:"+path, database.Options{})
				if err != nil {
					t.Fatal(err)
				}
				defer db.Close()
				a := &workloadRig{t: t, w: w, broker: fakebroker.New()}
				if a.records, err = jobstore.Open(t.Context(), db, jobstore.Options{}); err != nil {
					t.Fatal(err)
				}
				a.start()
				defer func() { a.stop() }()
				a.run()
			})
		})
	}
}

func TestHealthyTasksGetNoWarningAndNoMark(t *testing.T) { runWorkloads(t, healthyWorkloads()) }

func TestBrokenTasksAreNamed(t *testing.T) { runWorkloads(t, brokenWorkloads()) }
