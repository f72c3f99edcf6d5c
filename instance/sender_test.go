package instance_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/instance"
	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

func start(t *testing.T, o magne.Options, roles ...magne.Role) (m *instance.Instance, stop func()) {
	t.Helper()
	m, err := instance.Start(t.Context(), o, roles...)
	check(t, err)
	stop = sync.OnceFunc(func() { check(t, m.Stop(context.WithoutCancel(t.Context()))) })
	t.Cleanup(stop)
	return m, stop
}

// startWorker starts a worker that listens, and sets the variables for a sender in the same directory.
func startWorker(t *testing.T, roles ...magne.Role) (m *instance.Instance, stop func()) {
	isolate(t)
	address, err := testenv.FreeAddress()
	check(t, err)
	t.Setenv("MAGNE_BROKER_EMBEDDED_LISTEN", address)
	t.Setenv("MAGNE_BROKER_EMBEDDED_PASSWORD", "secret")
	m, stop = start(t, magne.Options{}, roles...)
	t.Setenv("MAGNE_BROKER_URL", "amqp://magne:secret@"+address+"/")
	t.Setenv("MAGNE_STORE_URL", "sqlite:magne-data/jobs.db")
	return m, stop
}

func shows(t *testing.T, m *instance.Instance, view, want string) (page string) {
	t.Helper()
	testenv.Eventually(t, "/"+view+" shows "+want, func() (bool, any) {
		w := httptest.NewRecorder()
		m.UI("/").ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", "/"+view, nil))
		page = w.Body.String()
		return strings.Contains(page, want), page
	})
	return page
}

func post(t *testing.T, ui http.Handler, action, form, want string) {
	t.Helper()
	w := httptest.NewRecorder()
	r := httptest.NewRequestWithContext(t.Context(), "POST", "/"+action, strings.NewReader(form))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	ui.ServeHTTP(w, r)
	if got := fmt.Sprint(w.Code, " ", w.Body); !strings.Contains(got, want) {
		t.Fatalf("%s: got %q, want %q", action, got, want)
	}
}

func TestSendersWorkBesideTheWorker(t *testing.T) {
	ctx := t.Context()
	worker, _ := startWorker(t, report.Do(write))
	check(t, os.WriteFile("magne.yaml", nil, 0o600)) // as beside `magne-actors run -c`
	recorded := magne.Func[string, string]{Name: "report", RecordQueued: true}
	first, _ := start(t, magne.Options{}, recorded)
	second, _ := start(t, magne.Options{Configure: func(*actors.Options) {}}, recorded)
	check(t, prometheus.NewRegistry().Register(first.Metrics()))

	if file, err := recorded.Call(ctx, first, "sales"); file != "sales.csv" {
		t.Fatalf(`got %q, %v, want "sales.csv"`, file, err)
	}
	id, err := recorded.Send(ctx, first, "costs", magne.In(time.Hour))
	check(t, err)
	testenv.Eventually(t, "the delayed job is listed", func() (bool, any) {
		page, err := magne.List(ctx, second, store.Filter{State: store.Waiting})
		return strings.Contains(fmt.Sprint(page), id), err
	})
	_, err = magne.Cancel(ctx, second, id)
	check(t, err)
	if r, err := magne.Status(ctx, first, id); r.State != store.Cancelled {
		t.Errorf("got %s, %v, want a cancelled job", r.State, err)
	}
	if got := worker.System().Fleet().Status().Instances; len(got) != 1 {
		t.Errorf("got the instances %v, want only the worker", got)
	}
	guest := strings.Replace(os.Getenv("MAGNE_BROKER_URL"), "magne:secret", "guest:guest", 1)
	if _, err := instance.Start(ctx, magne.Options{URL: guest}, report); !errors.Is(err, broker.ErrDenied) {
		t.Errorf("got %v, want guest to be refused", err)
	}
}

func TestTheWebUIOfASenderShowsAndChangesTheWorkersJobs(t *testing.T) {
	ctx := t.Context()
	var repaired atomic.Bool
	mail := magne.Job[int]{Name: "mail", Queue: "shop:mail"} // the sender does not know it, and its pool has another name
	worker, stop := startWorker(t, report.Do(write), report.On(magne.Schedule{Cron: "0 6 1 7 *"}, "yearly"), mail.Do(func(context.Context, int) error {
		if repaired.Load() {
			return nil
		}
		return task.Discard(errors.New("no such mailbox"))
	}))
	m, _ := start(t, magne.Options{}, report)
	ui := m.UI("/")
	shows(t, m, "", "Both pools are healthy")
	shows(t, m, "fleet", "The only instance is healthy")
	post(t, ui, "schedule", "name=report&verb=pause", "200 ")
	shows(t, m, "schedules", "<b>Paused</b>")

	_, err := mail.Send(ctx, worker, 1, magne.ID("failed"))
	check(t, err)
	shows(t, m, "job?id=failed", "no such mailbox")
	testenv.Eventually(t, "the job is a dead letter", func() bool {
		return slices.ContainsFunc(worker.System().Stats(), func(s actors.PoolStats) bool { return s.NetDeadLetters == 1 })
	})
	post(t, ui, "dead/read", "", "200 ")
	shows(t, m, "dead", "no such mailbox")
	repaired.Store(true)
	post(t, ui, "jobs/replay", browser.Form(t, shows(t, m, "jobs", "Replay 1 failed job"), "jobs/replay"), "200 Replayed")
	shows(t, m, "jobs?state=done", "job?id=failed")

	check(t, worker.System().Pause(ctx, "report"))
	id, err := report.Send(ctx, m, "sales")
	check(t, err)
	post(t, m.ReadOnlyUI("/"), "job/cancel", "job="+id, "403 ")
	post(t, ui, "job/cancel", "job="+id, "200 ")
	shows(t, m, "pool?name=report", "One pool is paused: report")
	if r, err := magne.Status(ctx, worker, id); r.State != store.Cancelled {
		t.Errorf("got %s, %v, want a cancelled job", r.State, err)
	}

	stop()
	post(t, ui, "order", "verb=pause&on=report", "404 ")
	shows(t, m, "", "The broker is unreachable")
	for _, view := range []string{"jobs", "job?id=none", "dead", "delayed", "schedules", "fleet"} {
		shows(t, m, view, "Not connected to the broker")
	}
}

func TestTheWebUIOfASenderReportsAWrongSetup(t *testing.T) {
	startWorker(t, report.Do(write))
	t.Setenv("MAGNE_STORE_URL", "sqlite:other.db")
	m, _ := start(t, magne.Options{}, magne.Job[int]{Name: "misspelt"})
	shows(t, m, "", "One pool is stopped: misspelt")
	for _, view := range []string{"", "jobs", "job?id=a"} {
		shows(t, m, view, "workers use another job store")
	}
	post(t, m.UI("/"), "job/cancel", "job=a", "409 The workers use another job store")
}

func TestAProcessWhoseJobsNobodyWouldRunIsRefused(t *testing.T) {
	isolate(t)
	if err := instance.Run(t.Context(), magne.Options{}, report); !strings.Contains(fmt.Sprint(err), "runs no jobs") {
		t.Errorf("Run: got %v", err)
	}
	for _, o := range []magne.Options{{}, {Dir: "data"}, {Configure: func(*actors.Options) {}}} {
		if files, _ := os.ReadDir("."); len(files) > 0 {
			t.Errorf("got the files %v, want none", files)
		}
		if _, err := instance.Start(t.Context(), o, report); !strings.Contains(fmt.Sprint(err), "no worker would receive them") {
			t.Errorf("Start: got %v", err)
		}
	}
}

func TestConfigureMayAddTheOnlyPool(t *testing.T) {
	isolate(t)
	mux := task.NewMux()
	mux.Handle("report", task.Func(func(context.Context, string) error { return nil }))
	m, _ := start(t, magne.Options{Configure: func(o *actors.Options) {
		o.Pools = []actors.Pool{{Name: "own", Queue: amqp.QuorumQueue("report"), Codec: codec.JSON{}, Mux: mux}}
	}}, report)
	shows(t, m, "", "The pool own is healthy")
}
