package jobstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/task"
)

func stepCases() []storetest.Case {
	return []storetest.Case{
		{Name: "all four kinds of steps", Run: testOrder},
		{Name: "signals", Run: testSignals},
		{Name: "a gather of 1000 members", Run: testLargeGather},
		{Name: "a gather times out", Run: testGatherTimeout},
		{Name: "cancelling a job that waits", Run: testCancelSuspended},
		{Name: "a corrected job keeps its steps", Run: testCorrectedJob},
		{Name: "a gather changes its size", Run: testChangedGather},
		{Name: "a job waits after a failed step", Run: testWaitAfterFailedStep},
		{Name: "misuse of steps", Run: testStepMisuse},
		{Name: "a task ignores its suspension", Run: testIgnoredSuspension},
		{Name: "a duplicate of a suspended job", Run: testDuplicateOfSuspended},
		{Name: "a job is suspended again before its row is deleted", Run: testSuspendedTwice},
		{Name: "a signal arrives before the suspension is written", Run: testSignalBeforeSuspension},
		{Name: "an attempt has lost its claim", Run: testStepAfterLostClaim},
		{Name: "the sweep keeps suspended jobs", Run: testSweepOfSteps},
		{Name: "the tables for steps are added", Run: testAddStepTables},
		{Name: "steps in a trace", Run: testStepSpans},
		{Name: "signals of a durable chain", Run: testDurableSignals},
		{Name: "a cancelled durable job is undone", Run: testDurableCancellation},
		{Name: "a job that is sent again retries its members", Run: testMembersOfAJobSentAgain},
		{Name: "a member succeeds after the timeout of its gather", Run: testLateSuccessOfAMember},
		{Name: "a late cancellation of a member that is sent again", Run: testLateReportOfAResentMember},
	}
}

// timeline returns the steps of a job as one line.
func timeline(t *testing.T, s *jobstore.Store, id string) string {
	t.Helper()
	var all []string
	for _, step := range jobstore.Timeline(must(s.Get(t.Context(), id))(t).Steps) {
		all = append(all, fmt.Sprint(step.Kind, " ", step.Name, " ", step.State))
	}
	return strings.Join(all, ", ")
}

func awaitTimeline(t *testing.T, m *magne.Runtime, id, suffix string) {
	t.Helper()
	testenv.Eventually(t, "the steps end with: "+suffix, func() (bool, any) {
		got := timeline(t, m.System().Store(), id)
		return strings.HasSuffix(got, suffix) && stats(m).InFlight == 0, got
	})
}

// passTime makes all waits due.
func passTime(t *testing.T, db *sql.DB) {
	storetest.Exec(t, db, "UPDATE magne_step SET due = at WHERE value IS NULL")
	storetest.Exec(t, db, "UPDATE magne_suspended SET due = 1")
}

// counted returns a step's function that counts its calls.
func counted(n *atomic.Int64) func(context.Context) (int64, error) {
	return func(context.Context) (int64, error) { return n.Add(1), nil }
}

func testOrder(t *testing.T, db *sql.DB) {
	var charges, mails, failures atomic.Int64
	order, label, mail := magne.Func[int, string]{Name: "order"}, magne.Func[int, int]{Name: "label"}, magne.Job[int]{Name: "mail"}
	ctx := storetest.Context(t)
	m := start(t, "", db, order.Do(func(ctx context.Context, _ int) (string, error) {
		if _, err := mail.Send(ctx, magne.OnSuccess{}, 1); err != nil {
			return "", err
		}
		paid, err := task.Step(ctx, "charge", counted(&charges))
		if err == nil && failures.Add(1)%2 == 1 { // each run after a wait has both attempts again
			err = errors.New("a failure between steps")
		}
		if err == nil {
			err = task.Sleep(ctx, "cooling-off", 72*time.Hour)
		}
		if err != nil {
			return "", err
		}
		by, err := task.WaitFor[string](ctx, "approved", time.Hour)
		if err != nil {
			return "", err
		}
		labels, err := magne.Gather(ctx, "labels", time.Hour, label.With(1), label.With(-1), label.With(3))
		if err != nil {
			return "", err
		}
		return fmt.Sprintln(paid, by, labels[0].Result, labels[1].State, labels[1].ID, labels[2].Result, labels[2].Err), nil
	}), label.Do(func(_ context.Context, n int) (int, error) {
		if n < 0 {
			return 0, task.Discard(errors.New("no such parcel"))
		}
		return 10 * n, nil
	}), mail.Do(func(context.Context, int) error { mails.Add(1); return nil }))
	must(order.Send(ctx, m, 1, magne.ID("o")))(t)
	awaitTimeline(t, m, "o", "step charge done, sleep cooling-off waiting")
	r := must(magne.Status(ctx, m, "o"))(t)
	want(t, "state, error and hours until it is due", fmt.Sprint(r.State, r.Error, math.Round(time.Until(r.Due).Hours())), "waiting<nil> 72")
	reply := must(m.Call(ctx, jobstore.Queue, &task.Message{Name: jobstore.TaskStatus, Args: []byte(`["o"]`)}))(t)
	want(t, "steps in a reply", strings.Contains(string(reply), `"steps"`), false)
	testenv.Eventually(t, "the job is counted", func() bool { return m.System().Store().Suspended()["order"].Sleep == 1 })
	passTime(t, db)
	awaitTimeline(t, m, "o", "sleep cooling-off done, signal approved waiting")
	want(t, "mails before the end", mails.Load(), 0)
	must(magne.Signal(ctx, m, "o", "approved", "ada"))(t)
	want(t, "result", must(order.Wait(ctx, m, "o"))(t), "1 ada 10 failed o/labels/2 30 <nil>\n")
	want(t, "timeline", timeline(t, m.System().Store(), "o"), "step charge done, sleep cooling-off done, signal approved done, gather labels done")
	testenv.Eventually(t, "the child job has run and no job is suspended", func() bool { return mails.Load() == 1 && storetest.CountRows(t, db, "magne_suspended") == 0 })
	want(t, "charges", charges.Load(), 1)
}

// approval returns a task that waits for the signal "approved" for as many hours as its argument says.
func approval() (magne.Func[int, string], magne.Role) {
	f := magne.Func[int, string]{Name: "approval"}
	return f, f.Do(func(ctx context.Context, hours int) (string, error) {
		by, err := task.WaitFor[string](ctx, "approved", time.Duration(hours)*time.Hour)
		if errors.Is(err, task.ErrWaitTimeout) {
			by, err = "nobody", task.Sleep(ctx, "after the timeout", time.Hour)
		}
		return by, err
	})
}

func testSignals(t *testing.T, db *sql.DB) {
	f, role := approval()
	m, ctx := start(t, "", db, role), storetest.Context(t)
	want(t, "the state of an id with only a signal", must(magne.Signal(ctx, m, "early", "approved", "first"))(t).State, jobstore.Waiting)
	must(magne.Signal(ctx, m, "early", "approved", "second"))(t)
	want(t, "result", must(f.Call(ctx, m, 1, magne.ID("early")))(t), "first")
	want(t, "suspensions", stats(m).Suspensions, 0)

	must(f.Send(ctx, m, 0, magne.ID("late")))(t)
	awaitTimeline(t, m, "late", "signal approved timed_out, sleep after the timeout waiting")
	must(magne.Signal(ctx, m, "late", "approved", "too late"))(t)
	must(magne.Signal(ctx, m, "late", "after the timeout", "a signal does not end a sleep"))(t)
	want(t, "state", must(magne.Status(ctx, m, "late"))(t).State, jobstore.Waiting)
	passTime(t, db)
	want(t, "result", must(f.Wait(ctx, m, "late"))(t), "nobody")

	must(magne.Signal(ctx, m, "wrong type", "approved", 17))(t)
	_, err := f.Call(ctx, m, 1, magne.ID("wrong type"))
	storetest.WantError(t, err, "does not fit the type string")
	must(magne.Signal(ctx, m, "wrong type", "approved", "corrected"))(t)
	want(t, "result", must(f.Call(ctx, m, 1, magne.ID("wrong type")))(t), "corrected")
	_, err = magne.Signal(ctx, m, "a", "", 1)
	storetest.WantError(t, err, "1 to 100 bytes")
	_, err = magne.Signal(ctx, m, "a", "large", strings.Repeat("a", jobstore.MaxStepBytes))
	storetest.WantError(t, err, "8 MiB")
	want(t, "state after refused signals", must(magne.Status(ctx, m, "a"))(t).State, jobstore.Unknown)
}

func testLargeGather(t *testing.T, db *sql.DB) {
	var runs atomic.Int64
	sum, double, ctx := magne.Func[int, int]{Name: "sum"}, magne.Func[int, int]{Name: "double"}, storetest.Context(t)
	m := start(t, "", db, sum.Do(func(ctx context.Context, n int) (total int, err error) {
		runs.Add(1)
		var members []magne.Chain[int]
		for i := range n {
			members = append(members, double.With(i))
		}
		outcomes, err := magne.Gather(ctx, "all", time.Hour, members...)
		for i, o := range outcomes {
			if o.Result == 2*i {
				total++
			}
		}
		return total, err
	}), double.Do(func(_ context.Context, n int) (int, error) { return 2 * n, nil }))
	want(t, "results in their places", must(sum.Wait(ctx, m, must(sum.Send(ctx, m, 1000))(t)))(t), 1000)
	want(t, "runs", runs.Load(), 2)
	want(t, "the result without members", must(sum.Call(ctx, m, 0))(t), 0)
	want(t, "the reply to a call", must(sum.Call(ctx, m, 2))(t), 2)
	_, err := sum.Call(ctx, m, 1001)
	storetest.WantError(t, err, "the limit is 1000")
}

func testGatherTimeout(t *testing.T, db *sql.DB) {
	child, role := approval()
	parent, ctx := magne.Func[int, string]{Name: "parent"}, storetest.Context(t)
	m := start(t, "", db, role, parent.Do(func(ctx context.Context, _ int) (string, error) {
		all, err := magne.Gather(ctx, "g", time.Hour, child.With(9), child.With(9), child.With(9), magne.Func[int, string]{Name: "nowhere"}.With(1))
		if err != nil {
			return "", err
		}
		return fmt.Sprintln(all[0].Result, all[1].State, all[2].State, all[3].State), nil
	}))
	must(parent.Send(ctx, m, 0, magne.ID("p")))(t)
	testenv.Eventually(t, "the parent and three members wait", func() bool { return storetest.CountRows(t, db, "magne_suspended") == 4 })
	must(magne.Signal(ctx, m, "p/g/1", "approved", "ada"))(t)
	must(magne.Cancel(ctx, m, "p/g/2"))(t)
	testenv.Eventually(t, "one member is left", func() bool { return storetest.CountRows(t, db, "magne_step WHERE job = 'p' AND value IS NULL") == 1 })
	storetest.Exec(t, db, "UPDATE magne_step SET due = at WHERE job = 'p' AND value IS NULL")
	storetest.Exec(t, db, "UPDATE magne_suspended SET due = 1 WHERE job = 'p'")
	want(t, "outcomes", must(parent.Wait(ctx, m, "p"))(t), "ada cancelled unknown failed\n")
}

func testCancelSuspended(t *testing.T, db *sql.DB) {
	f, role := approval()
	m, ctx := start(t, "", db, role), storetest.Context(t)
	must(f.Send(ctx, m, 24, magne.ID("a")))(t)
	awaitTimeline(t, m, "a", "signal approved waiting")
	want(t, "state", must(magne.Cancel(ctx, m, "a"))(t).State, jobstore.Cancelled)
	testenv.Eventually(t, "the job is a dead letter", func() bool { return stats(m).DeadLettered == 1 && storetest.CountRows(t, db, "magne_suspended") == 0 })
	_, err := f.Wait(ctx, m, "a")
	storetest.WantError(t, err, "was cancelled")
}

func testCorrectedJob(t *testing.T, db *sql.DB) {
	s, ctx, k := storetest.Start(t, db, jobstore.Options{}), t.Context(), jobstore.StepKey{Kind: jobstore.StepFunction, Name: "charge"}
	for id, c := range map[string]struct {
		state jobstore.State
		task  string
		steps int
	}{
		"edited": {jobstore.Failed, "order", 1}, "edited and replayed": {jobstore.Failed, "order", 1},
		"another task": {jobstore.Failed, "mail", 0}, "a reused id": {jobstore.Done, "order", 0},
	} {
		first := storetest.Claim(t, s, jobstore.Job{ID: id, Queue: "q", Task: "order", Digest: 1}, jobstore.Run)
		must(s.RecordStep(ctx, first, k, 1, []byte("1")))(t)
		storetest.Finish(s, first, jobstore.Outcome{State: c.state})
		if id == "edited and replayed" {
			want(t, "the error of the replay", s.Replayed(ctx, jobstore.Replay{Queue: "q", IDs: []string{id}, Began: time.Now().Add(time.Minute)}), nil)
		}
		second := storetest.Claim(t, s, jobstore.Job{ID: id, Queue: "q", Task: c.task, Digest: 2, Replayed: time.Now()}, jobstore.Run)
		want(t, "steps of the job "+id, len(must(s.LoadSteps(ctx, second))(t)), c.steps)
	}
}

func testChangedGather(t *testing.T, db *sql.DB) {
	var members []magne.Chain[any]
	parent, child := magne.Func[int, int]{Name: "parent"}, magne.Func[int, any]{Name: "child"}
	m := start(t, "", db, parent.Do(func(ctx context.Context, _ int) (int, error) {
		members = append(members, child.With(1))
		_, err := magne.Gather(ctx, "g", time.Hour, members...)
		return 0, err
	}), child.Do(func(context.Context, int) (any, error) { return 0, nil }))
	_, err := parent.Call(storetest.Context(t), m, 0)
	storetest.WantError(t, err, "it has 2 members, and had 1 in an earlier run")
}

func testStepMisuse(t *testing.T, db *sql.DB) {
	work, ctx := magne.Job[string]{Name: "work"}, storetest.Context(t)
	step := func(ctx context.Context, name string, result any) error {
		_, err := task.Step(ctx, name, func(context.Context) (any, error) { return result, nil })
		return err
	}
	inside := func(f func(context.Context) error) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := task.Step(ctx, "outer", func(ctx context.Context) (int, error) { return 0, f(ctx) })
			return err
		}
	}
	cases := map[string]func(context.Context) error{ // by a part of the error
		"has already used that name": func(ctx context.Context) error { return errors.Join(step(ctx, "a", "1"), step(ctx, "a", "2")) },
		"8 MiB":                      func(ctx context.Context) error { return step(ctx, "a", strings.Repeat("a", jobstore.MaxStepBytes)) },
		"cannot be recorded":         func(ctx context.Context) error { return step(ctx, "a", math.NaN()) },
		"1 to 100 bytes":             func(ctx context.Context) error { return step(ctx, "a\x00", "") },
		"at most 366 days":           func(ctx context.Context) error { return task.Sleep(ctx, "a", 367*day) },
		`sleep "a" is inside`:        inside(func(ctx context.Context) error { return task.Sleep(ctx, "a", 0) }),
		`is inside the step "outer"`: inside(func(ctx context.Context) error { _, err := work.Send(ctx, magne.OnSuccess{}, ""); return err }),
		"an id of its own": func(ctx context.Context) error {
			_, err := magne.Gather(ctx, "g", time.Hour, work.With("", magne.ID("x")))
			return err
		},
	}
	unique := magne.Job[string]{Name: "unique", Unique: "arg:0"}
	m := start(t, "", db, work.Do(func(ctx context.Context, text string) error { return cases[text](ctx) }),
		unique.Do(func(ctx context.Context, _ string) error { return step(ctx, "a", "") }))
	check := func(j magne.Job[string], text string) {
		_, err := magne.Wait[any](ctx, m, must(j.Send(ctx, m, text))(t))
		if failed, ok := errors.AsType[*publisher.TaskError](err); !ok || failed.Kind != task.KindStepError || failed.Reason != "discarded" || !strings.Contains(failed.Message, text) {
			t.Errorf("got %v, want a dead letter with %q", err, text)
		}
	}
	for text := range cases {
		check(work, text)
	}
	check(unique, "a unique task cannot have steps")
}

func testWaitAfterFailedStep(t *testing.T, db *sql.DB) {
	var log instance.Output
	work, ctx, o := magne.Func[bool, int]{Name: "work"}, storetest.Context(t), options(t, "", db)
	o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	m := must(magne.Start(ctx, o, work.Do(func(ctx context.Context, triesAgain bool) (int, error) {
		_, _ = task.Step(ctx, "card", func(context.Context) (int, error) { return 0, errors.New("declined") })
		if triesAgain {
			_, _ = task.Step(ctx, "card", func(context.Context) (int, error) { return 0, nil })
		}
		return 0, task.Sleep(ctx, "pause", time.Hour)
	})))(t)
	defer func() { _ = m.Stop(ctx) }()
	for i, triesAgain := range []bool{true, false} {
		must(work.Send(ctx, m, triesAgain))(t)
		testenv.Eventually(t, "the job is suspended", func() bool { return stats(m).Suspensions > int64(i) })
		want(t, "warnings", strings.Count(log.String(), "that step runs again afterwards"), i)
	}
}

func testIgnoredSuspension(t *testing.T, db *sql.DB) {
	var shipped, tries atomic.Int64
	work, ctx := magne.Job[int]{Name: "work"}, storetest.Context(t)
	m := start(t, "", db, work.Do(func(ctx context.Context, _ int) error {
		for range 2 { // a failed step can be tried again under its name
			_, _ = task.Step(ctx, "flaky", func(context.Context) (int, error) {
				if tries.Add(1) == 1 {
					return 0, errors.New("the first try")
				}
				return 0, nil
			})
		}
		_ = task.Sleep(ctx, "long", time.Hour)
		_, _ = task.Step(ctx, "ship", counted(&shipped))
		return nil
	}))
	must(work.Send(ctx, m, 0, magne.ID("a")))(t)
	awaitTimeline(t, m, "a", "step flaky done, sleep long waiting")
	want(t, "shipments during the sleep", shipped.Load(), 0)
	passTime(t, db)
	must(magne.Wait[any](ctx, m, "a"))(t)
	want(t, "shipments and tries", fmt.Sprint(shipped.Load(), tries.Load()), "1 2")
}

// A second message of a job must neither shorten its sleep nor end it, even if that message has expired.
func testDuplicateOfSuspended(t *testing.T, db *sql.DB) {
	f, role := approval()
	m, ctx := start(t, "", db, role), storetest.Context(t)
	publish(t, m, "approval", "a", nil)
	awaitTimeline(t, m, "a", "signal approved waiting")
	due := must(m.System().Store().Get(ctx, "a"))(t).Steps[0].Due
	publish(t, m, "approval", "a", nil)
	testenv.Eventually(t, "the duplicate is suspended", func() bool { return stats(m).Suspensions == 2 })
	publish(t, m, "approval", "a", map[string]any{"x-magne-expires": "2020-01-01T00:00:00Z"})
	testenv.Eventually(t, "the expired duplicate is settled", func() bool { return stats(m).Expired == 1 && stats(m).InFlight == 0 })
	r := must(m.System().Store().Get(ctx, "a"))(t)
	want(t, "state", r.State, jobstore.Waiting)
	want(t, "due", r.Steps[0].Due, due)
	must(magne.Signal(ctx, m, "a", "approved", "ada"))(t)
	want(t, "result", must(f.Wait(ctx, m, "a"))(t), "ada")
}

func testSuspendedTwice(t *testing.T, db *sql.DB) {
	s := storetest.Start(t, db, jobstore.Options{})
	want(t, "written", storetest.Suspend(s, storetest.Claim(t, s, jobstore.Job{ID: "a", Queue: "q"}, jobstore.Run), jobstore.StepSleep, "first", 0), true)
	want(t, "due", storetest.Resume(t, s, func() {
		want(t, "due for another instance meanwhile", storetest.Resume(t, s, func() {}), "")
		c := storetest.Claim(t, s, jobstore.Job{ID: "a", Queue: "q"}, jobstore.Run)
		must(s.LoadSteps(t.Context(), c))(t)
		storetest.Suspend(s, c, jobstore.StepSleep, "second", 0)
	}), "first")
	want(t, "due afterwards", storetest.Resume(t, s, func() {}), "second")
	want(t, "suspended jobs", storetest.CountRows(t, db, "magne_suspended"), 0)
}

func testSignalBeforeSuspension(t *testing.T, db *sql.DB) {
	s, ctx := storetest.Start(t, db, jobstore.Options{}), t.Context()
	signalled, cancelled := storetest.Claim(t, s, jobstore.Job{ID: "a", Queue: "q"}, jobstore.Run), storetest.Claim(t, s, jobstore.Job{ID: "b", Queue: "q"}, jobstore.Run)
	must(s.Signal(ctx, "a", "go", nil))(t)
	storetest.Suspend(s, signalled, jobstore.StepSignal, "go", time.Hour)
	want(t, "due", storetest.Resume(t, s, func() {}), "go")
	must(s.Cancel(ctx, "b"))(t)
	if storetest.Suspend(s, cancelled, jobstore.StepSleep, "cancelled", time.Hour) { // otherwise its message is requeued
		want(t, "due", storetest.Resume(t, s, func() {}), "cancelled")
	}
}

func testStepAfterLostClaim(t *testing.T, db *sql.DB) {
	s, ctx, k := storetest.Start(t, db, jobstore.Options{}), t.Context(), jobstore.StepKey{Kind: jobstore.StepFunction, Name: "charge"}
	old := storetest.Claim(t, s, jobstore.Job{ID: "a", Queue: "q"}, jobstore.Run)
	storetest.Exec(t, db, "UPDATE magne_job SET until = 1")
	current := storetest.Claim(t, storetest.Start(t, db, jobstore.Options{}), jobstore.Job{ID: "a", Queue: "q"}, jobstore.Run)
	if _, err := s.RecordStep(ctx, old, k, 1, []byte("1")); !errors.Is(err, jobstore.ErrClaimLost) {
		t.Errorf("got %v, want ErrClaimLost", err)
	}
	want(t, "the value of the attempt with the claim", string(must(s.RecordStep(ctx, current, k, 1, []byte("2")))(t)), "2")
	want(t, "the old attempt suspends the job", storetest.Suspend(s, old, jobstore.StepSleep, "s", 0), false)
	want(t, "suspended jobs", storetest.CountRows(t, db, "magne_suspended"), 0)
}

func testSweepOfSteps(t *testing.T, db *sql.DB) {
	s := storetest.Start(t, db, jobstore.Options{})
	storetest.Suspend(s, storetest.Claim(t, s, jobstore.Job{ID: "sleeps", Queue: "q"}, jobstore.Run), jobstore.StepSleep, "s", time.Second)
	done := storetest.Claim(t, s, jobstore.Job{ID: "done", Queue: "q"}, jobstore.Run)
	must(s.RecordStep(t.Context(), done, jobstore.StepKey{Kind: jobstore.StepFunction, Name: "a"}, 1, []byte("1")))(t)
	storetest.Finish(s, done, jobstore.Outcome{State: jobstore.Done})
	storetest.Age(t, db, 400*day)
	want(t, "records after 400 days without an instance", storetest.Remaining(t, s), "sleeps")
	want(t, "steps", storetest.CountRows(t, db, "magne_step"), 1)
}

func testAddStepTables(t *testing.T, db *sql.DB) {
	must(jobstore.Open(t.Context(), db, jobstore.Options{}))(t)
	for _, table := range []string{"magne_start", "magne_backlog", "magne_step", "magne_suspended"} {
		storetest.Exec(t, db, "DROP TABLE "+table)
	}
	var all sync.WaitGroup
	for range 3 {
		all.Go(func() {
			if _, err := jobstore.Open(t.Context(), db, jobstore.Options{}); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	want(t, "steps", storetest.CountRows(t, db, "magne_step"), 0)
	want(t, "stores of version 1", storetest.CountRows(t, db, "magne_meta WHERE version = 1"), 1)
}

func testStepSpans(t *testing.T, db *sql.DB) {
	recorder, o := tracetest.NewSpanRecorder(), options(t, "", db)
	o.TracerProvider = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder))
	work, ctx := magne.Job[int]{Name: "work"}, storetest.Context(t)
	m := must(magne.Start(ctx, o, work.Do(func(ctx context.Context, _ int) error {
		_, err := task.Step(ctx, "charge", counted(new(atomic.Int64)))
		return errors.Join(err, task.Sleep(ctx, "pause", 0))
	})))(t)
	defer func() { _ = m.Stop(ctx) }()
	must(work.Send(ctx, m, 0))(t)
	testenv.Eventually(t, "all spans have ended", func() bool { return len(recorder.Ended()) == 4 })
	var got []string
	for _, s := range recorder.Ended() {
		attributes := attribute.NewSet(s.Attributes()...)
		outcome, _ := attributes.Value("magne.outcome")
		waitsFor, _ := attributes.Value("magne.waits_for")
		got = append(got, strings.TrimSpace(s.Name()+" "+outcome.AsString()+" "+waitsFor.AsString()))
		want(t, "trace", s.SpanContext().TraceID(), recorder.Ended()[0].SpanContext().TraceID())
	}
	slices.Sort(got)
	want(t, "spans", strings.Join(got, ", "), "process work done, process work suspended sleep pause, send work, step charge")
}
