package e2e_test

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestBurst: run --burst does what waits in all queues, retries that are due later
// included, and ends with 0.
func TestBurst(t *testing.T) {
	t.Parallel()
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		burst(t, "", "one", "two")
	})
	t.Run("RabbitMQ", func(t *testing.T) {
		t.Parallel()
		r := instance.Dial(t, testenv.RabbitMQ(t))
		burst(t, r.URL, r.Name(".one"), r.Name(".two"))
	})
}

func burst(t *testing.T, url, one, two string) {
	t.Helper()
	e := instance.NewEndpoint(t)
	e.Answer = func(w http.ResponseWriter, r *instance.Request) {
		if r.Key() == "7" && r.Attempt == 1 {
			w.WriteHeader(http.StatusInternalServerError) // a failed attempt
		}
	}
	s := instance.Setup{URL: url, Pools: instance.Hook(one, e.URL, "slots: 5\nretry: {initial: 1500ms, max: 1500ms, jitter: 0}") + fmt.Sprintf(`q:
  queue: %s
  slots: 3
  retry: {max_attempts: 2, initial: 1ms, max: 1ms}
  tasks: {nap: {builtin: sleep}, wrong: {builtin: fail}}
`, two)}
	a := instance.Start(t, s) // declares the queues
	a.Look(0, "pause", "p")
	a.Look(0, "pause", "q")
	const hooks, napping = 100, 20
	instance.PublishNumbers(t, a, "hook", 0, hooks)
	a.PublishTo(two, napping, "nap", "0.05")
	a.PublishTo(two, 1, "wrong")
	a.Stop()
	if n := len(e.BegunRuns()); n != 0 {
		t.Fatalf("%d tasks were begun while all was paused", n)
	}

	s.Args = []string{"--burst"}
	begun := time.Now()
	a.Again(t, s)
	if code := a.Wait(); code != 0 {
		t.Fatalf("exit code: got %d, want 0", code)
	}
	t.Logf("done after %v", time.Since(begun))
	instance.Contains(t, a.Stderr.String(), "the queue is empty", "stopped")
	for key, n := range e.DoneRuns() {
		if want := map[string]int{"7": 2}[key]; n != max(want, 1) {
			t.Errorf("task %s was done %d times", key, n)
		}
	}
	if n := len(e.DoneRuns()); n != hooks {
		t.Errorf("%d tasks were done, want %d", n, hooks)
	}
	if retry := e.Seen("7"); len(retry) == 2 && retry[1].Attempt != 2 {
		t.Errorf("attempts of task 7: %+v", retry)
	}
	if url == "" {
		alone := instance.StartBroker(t, "--dir", a.Data())
		defer alone.Stop()
		url = alone.URL
	}
	r := instance.Dial(t, url)
	for queue, want := range map[string]int{one: 0, instance.Dead(one): 0, two: 0, instance.Dead(two): 1} {
		if n := r.Ready(queue); n != want {
			t.Errorf("%s: %d messages, want %d", queue, n, want)
		}
	}
	if url == s.URL { // the queues are empty from the start
		a.Again(t, s)
		if code := a.Wait(); code != 0 {
			t.Errorf("exit code with empty queues: got %d, want 0", code)
		}
	}
}

// TestBurstThatGivesUp: where a pool gives up its queue is not empty, and the others
// are done all the same.
func TestBurstThatGivesUp(t *testing.T) {
	t.Parallel()
	s := instance.Setup{Pools: strings.Replace(fragile, "max_attempts: 5", "max_attempts: 1000", 1), Panics: true}
	a := instance.Start(t, s)
	a.Look(0, "pause", "bad")
	a.Look(0, "pause", "good")
	a.PublishTo("bad", 3, "poison", "boom", "panic")
	a.PublishTo("good", 500, "fine")
	a.Stop()
	s.Args = []string{"--burst"}
	a.Again(t, s)
	if code := a.Wait(); code != 70 {
		t.Fatalf("exit code: got %d, want 70", code)
	}
	instance.Contains(t, a.Stderr.String(), "magne-actors: supervisor: bad gave up")
	alone := instance.StartBroker(t, "--dir", a.Data())
	r := instance.Dial(t, alone.URL)
	if n := r.Ready("bad"); n < 3 { // more if an original was not acked in time
		t.Errorf("bad: %d messages, want 3", n)
	}
	if dead, good := r.Ready(instance.Dead("bad")), r.Ready("good"); dead != 0 || good != 0 {
		t.Errorf("%d dead-lettered, %d left in the good queue, want none", dead, good)
	}
	alone.Stop()
}

// TestBurstFollowsAJobThroughPools also checks that a task can ask for a job's status during a burst.
func TestBurstFollowsAJobThroughPools(t *testing.T) {
	needPika(t)
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		shop, e := sqliteShop(t), instance.NewEndpoint(t)
		shop.exec(magne.OutboxSchemaSQLite)
		pool := fmt.Sprintf("{store: true, mode: process, workers: 1, process: {command: [%q, -B, %q], env: {PYTHONPATH: %q, BROKER: %q}}}",
			python, testenv.File(t, "test/e2e/testdata/burst_worker.py"), testenv.File(t, "sdk/python"), r.URL)
		records := "sqlite:" + filepath.Join(t.TempDir(), "jobs.db")
		for replicas := 1; replicas <= 2; replicas++ {
			shop.exec(fmt.Sprintf(`INSERT INTO magne_outbox (job) VALUES ('{"queue": "reports", "task": "report", "id": "%d", "args": [%q]}')`,
				replicas, strings.TrimPrefix(shop.url, "sqlite:")))
			a := instance.Launch(t, instance.Setup{
				URL: r.URL, Args: []string{"--burst"}, Pools: instance.Hook("hooks", e.URL, "") + "reports: " + pool + "\nmail: " + pool,
				Top: fmt.Sprintf("processes: %d\nstore: {url: %q}\noutboxes: {shop: {url: %q}}", replicas, records, shop.url),
			})
			if code, runs := a.Wait(), e.DoneRuns(); code != 0 || runs[`"running"`] != replicas {
				t.Fatalf("%d replicas: got the exit status %d and the runs %v, want 0 and one run for each burst", replicas, code, runs)
			}
		}
	})
}
