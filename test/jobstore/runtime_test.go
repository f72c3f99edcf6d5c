package jobstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/control"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	api "github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

func runtimeCases() []storetest.Case {
	return []storetest.Case{
		{Name: "results and ids", Run: testResults},
		{Name: "progress and cancel", Run: testCancel},
		{Name: "failures and chains", Run: testChains},
		{Name: "unique jobs on two instances", Run: testUnique},
		{Name: "failed attempts are recorded, and snoozes are not", Run: testRuntimeRecordsFailedAttempts},
		{Name: "the retry of a job without an id is counted", Run: testRetryWithoutID},
		{Name: "another store", Run: testMismatch},
		{Name: "a deferred redelivery stays marked", Run: testDeferral},
		{Name: "a job expires after a crash", Run: testExpiryAfterCrash},
		{Name: "follow-up jobs after a lost delivery", Run: testLostDelivery},
		{Name: "a step of a chain arrives twice", Run: testDuplicateStep},
		{Name: "a child job counts as sent when its parent ends", Run: testChildSendTime},
		{Name: "many requests wait at once", Run: testManyWaitRequests},
	}
}

// startBroker returns the URL of a new broker.
func startBroker(t *testing.T) string { return startBrokerWith(t, embedded.Options{}) }

func startBrokerWith(t *testing.T, o embedded.Options) string {
	b := must(embedded.Open(o))(t)
	l := must(new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0"))(t)
	ctx, stop := context.WithCancel(context.Background())
	var server sync.WaitGroup
	server.Go(func() { _ = b.Serve(ctx, l) })
	t.Cleanup(func() { stop(); server.Wait(); _ = b.Close() })
	return "amqp://guest:guest@" + l.Addr().String() + "/"
}

func options(t *testing.T, url string, db *sql.DB) magne.Options {
	s := must(jobstore.Open(t.Context(), db, jobstore.Options{Lease: time.Hour}))(t)
	return magne.Options{URL: url, InMemory: url == "", Store: (*store.Store)(s), Concurrency: 4, Logger: slog.New(slog.DiscardHandler), Configure: func(o *actors.Options) {
		o.Shutdown = time.Second
		o.Pools[0].Retry = actors.Retry{MaxAttempts: 2, Backoff: supervisor.Backoff{Initial: time.Millisecond, Max: time.Millisecond}}
	}}
}

func start(t *testing.T, url string, db *sql.DB, roles ...magne.Role) *magne.Runtime {
	t.Helper()
	m := must(magne.Start(storetest.Context(t), options(t, url, db), roles...))(t)
	t.Cleanup(func() { _ = m.Stop(context.Background()) })
	return m
}

// publish sends a job with headers that an application would not set.
func publish(t *testing.T, m *magne.Runtime, name, id string, headers map[string]any) {
	t.Helper()
	publishCall(t, m, name, id, "", headers)
}

func publishCall(t *testing.T, m *magne.Runtime, name, id, replyTo string, headers map[string]any) {
	t.Helper()
	p := must(publisher.New(publisher.Options{Dialer: amqp.Local(m.Broker().Dial)}))(t)
	out := &broker.Publication{RoutingKey: name, Body: []byte(`{"task":"` + name + `","args":[1]}`)}
	out.MessageID, out.ReplyTo, out.Headers = id, replyTo, headers
	if err := errors.Join(p.Publish(storetest.Context(t), out), p.Close(storetest.Context(t))); err != nil {
		t.Fatal(err)
	}
}

func stats(m *magne.Runtime) actors.PoolStats { return m.System().Stats()[0] }

func warned(s *actors.System, kind, text string) bool {
	root := s.Tree()
	return root != nil && slices.ContainsFunc(supervisor.Warnings(root), func(w supervisor.Warning) bool { return w.Kind == kind && strings.Contains(w.Cause, text) })
}

func testResults(t *testing.T, db *sql.DB) {
	var runs atomic.Int64
	repeat, ctx := magne.Func[int, string]{Name: "repeat"}, storetest.Context(t)
	m := start(t, "", db, repeat.Do(func(_ context.Context, n int) (string, error) { runs.Add(1); return strings.Repeat("a", n), nil }))
	want(t, "state", must(magne.Status(ctx, m, "a"))(t).State, jobstore.Unknown)
	must(repeat.Send(ctx, m, 3, magne.ID("a")))(t)
	want(t, "result", must(repeat.Wait(ctx, m, "a"))(t), "aaa")
	want(t, "result of a duplicate", must(repeat.Call(ctx, m, 3, magne.ID("a")))(t), "aaa")
	want(t, "result with other spacing", string(must(m.Call(ctx, "repeat", &task.Message{Name: "repeat", ID: "a", Args: []byte("[ 3 ]")}))(t)), `"aaa"`)
	_, err := repeat.Call(ctx, m, 4, magne.ID("a"))
	storetest.WantError(t, err, "already used")
	_, err = m.Call(ctx, "repeat", &task.Message{Name: "repeat", ID: "a\x00", Args: []byte("[4]")})
	storetest.WantError(t, err, "NUL")
	want(t, "runs", runs.Load(), 1)
	want(t, "result afterwards", must(repeat.Wait(ctx, m, "a"))(t), "aaa")

	want(t, "size of the largest result", len(must(repeat.Wait(ctx, m, must(repeat.Send(ctx, m, 1<<20-2))(t)))(t)), 1<<20-2)
	_, err = repeat.Wait(ctx, m, must(repeat.Send(ctx, m, 1<<20))(t))
	storetest.WantError(t, err, "is done, but has no result")
	publish(t, m, "repeat", "late", map[string]any{"x-magne-expires": "2020-01-01T00:00:00Z"})
	_, err = repeat.Wait(ctx, m, "late")
	storetest.WantError(t, err, "has expired")
	for _, args := range []string{`[]`, `[1]`, `["a", -1]`, `["a", 1, 2]`, `["` + strings.Repeat("a", 10<<10) + `"]`} {
		_, err := m.Call(ctx, jobstore.Queue, &task.Message{Name: jobstore.TaskWait, Args: []byte(args)})
		storetest.WantError(t, err, jobstore.KindInvalid)
	}
	testControlAPI(t, m)
}

func testControlAPI(t *testing.T, m *magne.Runtime) {
	socket, ctx := filepath.Join(t.TempDir(), "s"), storetest.Context(t)
	var server sync.WaitGroup
	server.Go(func() { _ = control.Serve(t.Context(), socket, m.System(), control.Options{}) })
	t.Cleanup(server.Wait)
	jobs := api.Client{Socket: socket}.Jobs()
	testenv.Eventually(t, "the control API answers", func() bool { _, err := jobs.Get(ctx, "a"); return err == nil })
	want(t, "arguments", must(jobs.Wait(ctx, "a"))(t).Args, `{"args":[3],"kwargs":{}}`)
	want(t, "state", must(jobs.Cancel(ctx, "../a b&c"))(t).State, jobstore.Cancelled)
	want(t, "cancelled jobs", fmt.Sprint(must(jobs.List(ctx, jobstore.Filter{State: jobstore.Cancelled}))(t).Jobs[0].ID), "../a b&c")
	_, err := jobs.List(ctx, jobstore.Filter{State: "gone"})
	storetest.WantError(t, err, "there is no state")
}

func testCancel(t *testing.T, db *sql.DB) {
	export, ctx := magne.Func[int, int]{Name: "export"}, storetest.Context(t)
	m := start(t, "", db, export.Do(func(ctx context.Context, _ int) (int, error) {
		task.Progress(ctx, 40, "page 4")
		<-ctx.Done()
		return 0, ctx.Err()
	}))
	id := must(export.Send(ctx, m, 1))(t)
	testenv.Eventually(t, "the progress is visible", func() bool {
		r := must(magne.Status(ctx, m, id))(t)
		return r.State == jobstore.Running && r.Progress != nil && *r.Progress == store.Progress{Percent: 40, Message: "page 4"}
	})
	want(t, "cancel_requested", must(magne.Cancel(ctx, m, id))(t).CancelRequested, true)
	_, err := export.Wait(ctx, m, id)
	storetest.WantError(t, err, "was cancelled")
	must(magne.Cancel(ctx, m, "queued"))(t)
	_, err = export.Call(ctx, m, 2, magne.ID("queued"))
	storetest.WantError(t, err, "was cancelled")
	want(t, "task", must(magne.Status(ctx, m, "queued"))(t).Task, "export")
}

func testChains(t *testing.T, db *sql.DB) {
	double, ctx := magne.Func[int, int]{Name: "double"}, storetest.Context(t)
	m := start(t, "", db, double.Do(func(ctx context.Context, n int) (int, error) {
		if n == 0 {
			_, err := double.Send(ctx, magne.OnSuccess{}, 1, magne.ID(task.Current(ctx).ID))
			return 0, err
		}
		if n > 10 || task.Current(ctx).Attempt == 1 {
			return 0, errors.New("too large")
		}
		return 2 * n, nil
	}))
	chain := magne.Pipe(double.With(2, magne.ID("c")), double)
	want(t, "result", must(double.Wait(ctx, m, must(chain.Send(ctx, m))(t)))(t), 8)
	r := must(magne.Status(ctx, m, "c"))(t)
	want(t, "record", fmt.Sprint(r.ID, r.Step, r.Attempt, r.Error), "cc.22 <nil>")
	want(t, "result of a duplicate", must(chain.Call(ctx, m))(t), 8)
	_, err := double.Wait(ctx, m, must(magne.Pipe(double.With(6), double).Send(ctx, m))(t))
	if failed, ok := errors.AsType[*publisher.TaskError](err); !ok || failed.Reason != "max_attempts" || failed.Message != "too large" {
		t.Errorf("got %v, want the failure of the second step", err)
	}
	_, err = double.Wait(ctx, m, must(magne.Pipe(double.With(1), magne.Func[int, int]{Name: "nowhere"}).Send(ctx, m))(t))
	storetest.WantError(t, err, "undelivered")
	_, err = double.Call(ctx, m, 0)
	storetest.WantError(t, err, "it has the id of the running job")
}

func testUnique(t *testing.T, db *sql.DB) {
	started, release := make(chan string, 10), make(chan struct{})
	reindex, url, ctx := magne.Job[string]{Name: "reindex", Unique: "arg:0"}, startBroker(t), storetest.Context(t)
	role := reindex.Do(func(_ context.Context, product string) error { started <- product; <-release; return nil })
	m, other := start(t, url, db, role), start(t, url, db, role)
	first := must(reindex.Send(ctx, m, "a"))(t)
	<-started
	second := must(reindex.Send(ctx, other, "a"))(t)
	testenv.Eventually(t, "the second job is deferred", func() bool { return must(magne.Status(ctx, m, second))(t).State == jobstore.Waiting })
	must(reindex.Send(ctx, m, "b"))(t)
	want(t, "the next job to start", <-started, "b")
	later := time.Now().Add(2100 * time.Millisecond) // as if the first job had started well after the second was sent
	storetest.Exec(t, db, fmt.Sprintf("UPDATE magne_job SET started = %d WHERE id = '%s'", later.UnixMilli(), first))
	testenv.Eventually(t, "that start is in the past", func() bool { return time.Now().After(later) })
	close(release)
	_, err := magne.Wait[any](ctx, m, second)
	storetest.WantError(t, err, "was dropped")
	want(t, "further runs", len(started), 0)
	must(magne.Pipe(reindex.With("a"), magne.Job[any]{Name: "reindex"}).Send(ctx, m))(t)
	want(t, "the first step of a chain", <-started, "a")
}

func testMismatch(t *testing.T, db *sql.DB) {
	role, url := magne.Job[int]{Name: "work"}.Do(func(context.Context, int) error { return nil }), startBroker(t)
	first := must(magne.Start(storetest.Context(t), options(t, url, db), role))(t)
	testenv.Eventually(t, "the first instance leads", func() bool { return first.System().Fleet().Status().Leads() })
	// Start would wait until the pools consume, so build the second instance by hand.
	var system actors.Options
	o := options(t, url, storetest.Open(t, "sqlite:"+filepath.Join(t.TempDir(), "other.db")))
	o.Configure = func(built *actors.Options) { system, built.Pools = *built, nil }
	_ = must(magne.Start(storetest.Context(t), o, role))(t).Stop(t.Context())
	second := must(actors.New(system))(t)
	var run sync.WaitGroup
	run.Go(func() { _ = second.Run(t.Context()) })
	t.Cleanup(run.Wait)
	testenv.Eventually(t, "the second instance warns", func() bool { return warned(second, "store_mismatch", "is not the one") })
	testenv.Eventually(t, "none of its pools consumes", func() bool {
		return !slices.ContainsFunc(second.Stats(), func(s actors.PoolStats) bool { return s.Consuming })
	})
	want(t, "the first instance warns", warned(first.System(), "store_mismatch", ""), false)
	_ = first.Stop(t.Context())
	testenv.Eventually(t, "the second instance takes over", func() bool { return second.Stats()[0].Consuming })
}

// A message that crashes the instance finds its own lease after each restart, and is deferred.
func testDeferral(t *testing.T, db *sql.DB) {
	returns := make(chan string, 2)
	work := magne.Job[int]{Name: "work"}
	m := start(t, "", db, work.Do(func(ctx context.Context, _ int) error {
		returns <- fmt.Sprint(task.Current(ctx).Redelivered, task.Current(ctx).Attempt)
		return nil
	}))
	s := m.System().Store()
	crashed := []*jobstore.Claim{storetest.Claim(t, s, jobstore.Job{ID: "a"}, jobstore.Run), storetest.Claim(t, s, jobstore.Job{ID: "b"}, jobstore.Run)}
	publish(t, m, "work", "a", map[string]any{broker.HeaderSuspect: true})
	publish(t, m, "work", "b", map[string]any{broker.HeaderReturns: int64(1)})
	testenv.Eventually(t, "the jobs are deferred", func() bool { return stats(m).Retried >= 2 })
	for _, c := range crashed {
		storetest.Finish(s, c, jobstore.Outcome{State: jobstore.Waiting})
	}
	want(t, "whether each has returned before, and its attempt", <-returns+", "+<-returns, "true 1, true 1")
}

// A task that succeeds after its delivery has gone to another instance does not run again there.
func testLostDelivery(t *testing.T, db *sql.DB) {
	var (
		faults embedded.Faults
		runs   atomic.Int64
	)
	url, ctx, release := startBrokerWith(t, embedded.Options{Faults: &faults}), storetest.Context(t), make(chan struct{})
	work := magne.Job[int]{Name: "work"}
	role := work.Do(func(ctx context.Context, n int) (err error) {
		if n == 1 {
			runs.Add(1)
			<-release
			_, err = task.Send(ctx, task.Job{Name: "work", ID: "child", Args: []byte("[2]")})
		}
		return err
	})
	first := start(t, url, db, role)
	must(work.Send(ctx, first, 1, magne.ID("parent")))(t)
	testenv.Eventually(t, "the task runs", func() bool { return runs.Load() == 1 })
	if err := first.System().Pause(ctx, "work"); err != nil {
		t.Fatal(err)
	}
	second := start(t, url, db, role)
	faults.DropConnections()
	testenv.Eventually(t, "the second instance defers the redelivery", func() bool { return stats(second).Retried > 0 })
	close(release)
	testenv.Eventually(t, "the second instance has run the child and ended the redelivery", func() bool {
		s := stats(second)
		return s.Acked > 0 && s.Acked+s.Duplicates >= 2
	})
	want(t, "runs", runs.Load(), 1)
}

// testOutage makes the database fail while a task is running. cause is a part of its error.
func testOutage(t *testing.T, db *sql.DB, cause string, fail, repair func()) {
	var runs atomic.Int64
	work, ctx, release := magne.Func[int, string]{Name: "work"}, storetest.Context(t), make(chan struct{})
	m := start(t, "", db, work.Do(func(context.Context, int) (string, error) {
		runs.Add(1)
		<-release
		return strings.Repeat("a", 16<<10), nil
	}))
	ids := []string{must(work.Send(ctx, m, 0))(t)}
	testenv.Eventually(t, "the task runs", func() bool { return runs.Load() == 1 })
	fail()
	close(release)
	testenv.Eventually(t, "a warning names the cause", func() bool { return warned(m.System(), "store_unavailable", cause) })
	for i := range 10 {
		ids = append(ids, must(work.Send(ctx, m, i))(t))
	}
	testenv.Eventually(t, "the pool has stopped", func() bool { s := stats(m); return !s.Consuming && s.Running == 0 && s.InFlight == 1 })
	want(t, "acks during the outage", stats(m).Acked, 0)
	repair()
	for _, id := range ids {
		want(t, "size of the result", len(must(work.Wait(ctx, m, id))(t)), 16<<10)
	}
	testenv.Eventually(t, "all jobs are acked", func() bool { return stats(m).Acked == 11 })
	want(t, "runs", runs.Load(), 11)
	// A pool that has failed to read its backlog keeps this warning until its next try.
	testenv.Eventually(t, "the warning ends", func() bool { return !warned(m.System(), "store_unavailable", "") })
}
