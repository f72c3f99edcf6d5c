package e2e_test

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// of returns the events that have one of the types.
func of(all []supervisor.Event, types ...supervisor.EventType) []supervisor.Event {
	return slices.DeleteFunc(slices.Clone(all), func(e supervisor.Event) bool { return !slices.Contains(types, e.Type) })
}

const fragile = `bad:
  queue: bad
  workers: 1
  on_panic: crash
  intensity: 2
  on_exhausted: park
  retry: {max_attempts: 5, initial: 1ms, max: 1ms}
  tasks: {poison: {builtin: fail}, fine: {builtin: echo}}
good:
  queue: good
  slots: 10
  tasks: {fine: {builtin: echo}}
`

// TestCrash has a handler that always panics, with on_panic: crash. Its worker is restarted with backoff up to
// the restart limit. The pool is then parked with its messages in the queue, reports why, and can be
// restarted. The other pool is not affected.
func TestCrash(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{Pools: fragile, Panics: true})
	b := instance.Dial(t, "amqp://guest:guest@"+a.Listen+"/")
	b.Task("good", "fine", 0)
	a.Settled("good", 1)
	root, _ := a.Tree()
	before := instance.Find(root, "router:good")

	a.PublishTo("bad", 1, "poison", "boom", "panic")
	a.Until("bad is parked", func(root *supervisor.Node, code int) bool {
		n := instance.Find(root, "pool:bad")
		return code == 2 && n.State == "failed" && n.Detail == "parked" && strings.Contains(n.LastError, "boom")
	})
	a.UntilNode("router:bad", "suspended, with nothing in flight", func(n *supervisor.Node) bool {
		return n.State == "suspended" && instance.Number(n.InFlight) == 0
	})
	b.Holds("bad", 1) // with three attempts counted
	a.PublishTo("bad", 10, "fine")
	b.Holds("bad", 11)
	awaitPattern(t, a, `bad: Stopped.* Queued: 11\.`, "status")
	awaitPattern(t, a, `router:bad .* 11 +0 `, "tree")

	// What happened: two restarts, each after a wait that is longer than the last.
	crashes := a.Events("bad/1")
	if failed := of(crashes, supervisor.EventFailed); len(failed) != 3 || !strings.Contains(failed[2].Error, "boom") {
		t.Errorf("crashes: %+v, want 3", failed)
	}
	waits := of(crashes, supervisor.EventBackoff)
	if len(waits) != 2 || waits[0].Delay < 50*time.Millisecond || waits[1].Delay <= waits[0].Delay {
		t.Errorf("waits before restarts: %+v, want 2 that grow", waits)
	}
	if n := len(of(a.Events("pool:bad"), supervisor.EventParked)); n != 1 {
		t.Errorf("parked %d times, want once: %+v", n, a.Events("pool:bad"))
	}
	if late := of(a.Events("pool:good"), supervisor.EventFailed, supervisor.EventEnded); len(late) > 0 {
		t.Errorf("the other pool: %+v", late)
	}

	shownAsParked(t, a)
	for i := range 20 {
		b.Task("good", "fine", i)
	}
	a.Settled("good", 21)
	root, _ = a.Tree()
	if after := instance.Find(root, "router:good"); !after.Since.Equal(*before.Since) || instance.Number(after.Restarts) != 0 || instance.Number(root.Restarts) != 0 {
		t.Errorf("the other pool was touched: %+v", after)
	}

	// The poison message has two attempts left, and its pool allows two restarts.
	instance.Contains(t, a.Look(0, "restart", "pool:bad"), "pool:bad is up")
	b.Holds(instance.Dead("bad"), 1)
	b.Holds("bad", 0)
	a.Healthy()
	a.Empty("bad")
	d := b.Take(instance.Dead("bad"), 1)[0]
	if d.Headers["x-reason"] != "panic" || fmt.Sprint(d.Headers["x-attempt"]) != "5" {
		t.Errorf("the dead letter: %v", d.Headers)
	}
	a.Stop()
}

// shownAsParked checks that the commands show the pool `bad` as parked.
func shownAsParked(t *testing.T, a *instance.App) {
	t.Helper()
	tree := a.Look(2, "tree")
	instance.Contains(t, tree, "FAILED", "boom", "parked", "suspended")
	instance.Contains(t, a.Look(2, "status"), "FAILED", "bad")
	why := a.Look(2, "why", "pool:bad")
	instance.Contains(t, why, "pool:bad is parked for", ": more than 2 restarts in 1m0s; last bad/1: panic: boom.",
		"Its siblings keep running; `magne-actors restart pool:bad` starts it again.", "bad/1 3 times")
	instance.Contains(t, a.Look(0, "why", "router:good"), "router:good")
	instance.Contains(t, a.Look(2, "why", "root"), "pool:bad")
	t.Logf("%s\n%s", tree, why)
}

// TestEscalate: with on_exhausted: escalate the program ends with exit status 70,
// in good order: what was published is still in its queue, or dead-lettered.
func TestEscalate(t *testing.T) {
	t.Parallel()
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		a := escalate(t, "", "bad", "good")
		alone := instance.StartBroker(t, "--dir", a.Data())
		kept(t, instance.Dial(t, alone.URL), "bad", "good")
		alone.Stop()
		instance.Command(t, nil, "broker", "fsck", a.Data()).Want(t, 0)
	})
	t.Run("RabbitMQ", func(t *testing.T) {
		t.Parallel()
		r := instance.Dial(t, testenv.RabbitMQ(t))
		bad, good := r.Name(".bad"), r.Name(".good")
		escalate(t, r.URL, bad, good)
		kept(t, r, bad, good)
	})
}

const (
	poisons = 200 // in the bad queue
	guests  = 50  // in the good one
)

// escalate runs an instance until it has given up, while tasks run in its other pool.
func escalate(t *testing.T, url, bad, good string) *instance.App {
	t.Helper()
	e := instance.NewEndpoint(t)
	e.Hold()
	a := instance.Start(t, instance.Setup{
		URL: url, Panics: true,
		Top: "supervision: {root: {intensity: 0}, pools: {intensity: 1}, defaults: {backoff: {initial: 10ms, max: 50ms}}}",
		Pools: instance.Hook(good, e.URL, "slots: 10\nwatermarks: {high: 30}") + fmt.Sprintf(`bad:
  queue: %s
  workers: 4
  slots: 5
  watermarks: {high: 60}
  on_panic: crash
  on_exhausted: escalate
  intensity: 3
  retry: {max_attempts: 3, initial: 1ms, max: 10ms}
  tasks: {poison: {builtin: fail}}
`, bad),
	})
	instance.PublishNumbers(t, a, "hook", 0, guests)
	e.HasBegun(t, 10)
	a.Look(0, "pause", "bad") // otherwise the instance would exit before all jobs are published
	var b strings.Builder
	for i := range poisons {
		fmt.Fprintf(&b, "[\"%d\", \"panic\"]\n", i)
	}
	instance.CommandIn(t, a.Dir, nil, strings.NewReader(b.String()), "publish", "-c", a.Config, "--queue", bad, "--from", "-", "poison").Want(t, 0)
	instance.CommandIn(t, a.Dir, nil, nil, "resume", "bad", "--socket", a.Socket) // the instance may exit before it replies
	if code := a.Wait(); code != 70 {
		t.Fatalf("exit code: got %d, want 70", code)
	}
	instance.Contains(t, a.Stderr.String(), "supervisor gave up", "root gave up", "deliveries in flight return to their queues")
	if _, err := os.Stat(a.Socket); err == nil {
		t.Error("the control socket is left behind")
	}
	return a
}

// kept checks that no message is lost. Those of the good queue exist once. Those of the bad queue may exist
// twice, because the instance can exit between the confirm of a retry and the ack of its original.
func kept(t *testing.T, r *instance.Queues, bad, good string) {
	t.Helper()
	seen := map[string]int{}
	copies := 0
	testenv.Eventually(t, "all poisoned messages", func() (bool, any) {
		for _, queue := range []string{bad, instance.Dead(bad)} {
			for _, d := range r.Drain(queue) {
				seen[argument(t, d, 0)]++
				copies++
			}
		}
		return len(seen) == poisons, len(seen)
	})
	t.Logf("%d messages of %d twice", copies-len(seen), poisons)
	for _, d := range r.Take(good, guests) {
		if key := argument(t, d, 0); seen["good "+key] > 0 {
			t.Errorf("message %s of the good queue is there twice", key)
		} else {
			seen["good "+key]++
		}
	}
	if n := r.Ready(instance.Dead(good)); n != 0 {
		t.Errorf("%d messages of the good queue were dead-lettered", n)
	}
}

// argument is the n-th argument of a message of the json codec.
func argument(t testing.TB, d amqp091.Delivery, n int) string {
	t.Helper()
	var m struct{ Args []json.RawMessage }
	if err := json.Unmarshal(d.Body, &m); err != nil || len(m.Args) <= n {
		t.Fatalf("message %s: %v", d.Body, err)
	}
	return string(m.Args[n])
}
