package e2e_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestJobCommands uses an instance with two replicas, through its socket and its TCP address.
func TestJobCommands(t *testing.T) {
	t.Parallel()
	const token, readToken = "a-token-that-may-change-things", "a-token-that-may-only-read"
	address := instance.FreeAddress(t)
	a := instance.Start(t, instance.Setup{
		Top: "processes: 2",
		Pools: "work: {store: true, shutdown: 100ms, tasks: {echo: {builtin: echo}, fail: {builtin: fail}, nap: {builtin: sleep}}}\n" +
			"plain: {shutdown: 100ms, tasks: {rest: {builtin: sleep}}}",
		Env: []string{"MAGNE_CONTROL_LISTEN=" + address, "MAGNE_CONTROL_TOKEN=" + token, "MAGNE_CONTROL_READ_TOKEN=" + readToken, "MAGNE_CONTROL_WEB_BODIES=false"},
	})
	a.Says("control address open")
	remote := func(token string, args ...string) instance.Result {
		return instance.CommandIn(t, a.Dir, []string{"MAGNE_CONTROL_TOKEN=" + token}, nil, append(append([]string{"job"}, args...), "--address", address)...)
	}
	fails := func(code int, want string, args ...string) {
		t.Helper()
		instance.Contains(t, remote(token, args...).Want(t, code).Stderr, want)
	}
	list := func(args ...string) (ids []string, next string) {
		page := instance.Decode[jobstore.Page](t, a.Look(0, append([]string{"job", "list", "-o", "json"}, args...)...))
		for _, r := range page.Jobs {
			ids = append(ids, r.ID)
		}
		return ids, page.Next
	}

	id := instance.Decode[struct{ ID string }](t, a.Look(0, "publish", "-o", "json", "echo", "Ada")).ID
	if got := a.Look(0, "job", "wait", id); got != `["Ada"]`+"\n" {
		t.Errorf("wait: got %q, want the result", got)
	}
	instance.Contains(t, remote(token, "status", id).Want(t, 0).Stdout, "done", "echo", `["Ada"]`)
	fails(1, "already ended in the state done", "cancel", id)

	instance.Contains(t, a.Look(0, "publish", "--id", "job-1", "fail", "no\x1bcountry", "discard"), "job id: job-1\n")
	fails(4, `failed: "no\x1bcountry"`, "wait", "job-1")
	fails(1, "If it was sent again at least 2 s ago", "cancel", "job-1")

	a.Look(0, "publish", "--id", "job-2", "nap", "600")
	a.Look(0, "publish", "--id", "unrecorded", "rest", "600")
	testenv.Eventually(t, "both jobs run", func() (bool, any) {
		tasks := instance.CommandIn(t, a.Dir, nil, nil, "tasks", "--socket", a.Socket).Stdout
		return strings.Contains(tasks, "job-2") && strings.Contains(tasks, "unrecorded"), tasks
	})
	fails(5, "job job-2 is still running", "wait", "job-2", "--timeout", "1ms")
	remote(token, "cancel", "job-2").Want(t, 0)
	fails(4, "ended in the state cancelled", "wait", "job-2")
	testenv.Eventually(t, "the replica reports its job within half a second", func() (bool, any) {
		stderr := remote(token, "status", "unrecorded").Want(t, 2).Stderr
		return strings.Contains(stderr, "pool plain, which keeps no records"), stderr
	})

	first, next := list("--id", "job-", "--limit", "1")
	second, end := list("--id", "job-", "--limit", "1", "--after", next)
	if got := append(first, second...); !slices.Equal(got, []string{"job-1", "job-2"}) || end != "" {
		t.Errorf("two pages: got %q, and %q as the next page", got, end)
	}
	if got, _ := list("--state", "done", "--queue", "work", "--task", "echo", "--since", "1d", "--grep", "ada"); !slices.Equal(got, []string{id}) {
		t.Errorf("all filters: got %q, want %q", got, id)
	}
	instance.Contains(t, remote(readToken, "list", "--grep", "ada").Want(t, 3).Stderr, "control.web.bodies hides")

	fails(2, "job other has no record", "status", "other")
	fails(2, "has 10000 bytes, and the limit is 255", "status", strings.Repeat("x", 10_000))
	fails(2, "is not the position of a page", "list", "--after", "x")
	fails(0, "no worker has started a job with the id other", "cancel", "other")
}

func TestJobCancelRefusesARunningJobWithoutARecord(t *testing.T) {
	t.Parallel()
	e := instance.NewEndpoint(t)
	a := instance.Start(t, instance.Setup{Pools: "work: {store: true, tasks: {t: {builtin: echo}}}\n" + instance.Hook("p", e.URL, "workers: 1")})
	e.Hold()
	defer e.Release()
	a.Look(0, "publish", "--id", "unrecorded", "hook", "1")
	e.HasBegun(t, 1)
	got := instance.Command(t, nil, "job", "cancel", "unrecorded", "--socket", a.Socket).Want(t, 2)
	instance.Contains(t, got.Stderr, "pool p, which keeps no records")
}

func TestSearchOnAnInstanceWithoutAStore(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{Pools: "work: {tasks: {fail: {builtin: fail}}}"})
	instance.Contains(t, instance.Command(t, nil, "job", "status", "x", "--socket", a.Socket).Want(t, 1).Stderr, "the instance has no job store")
	a.Look(0, "publish", "--id", "later", "--in", "24h", "fail")
	a.Look(0, "publish", "--id", "dead", "fail", "no", "discard")
	a.Settled("work", 1)
	for id, want := range map[string]string{"later": "Delayed</b>, as of", "dead": "Dead letter</b>, as of", "other": "Not found."} {
		testenv.Eventually(t, "the search for "+id+" says "+want, func() (bool, any) {
			webPage(t, a, http.MethodPost, "job/search?job="+id)
			page := webPage(t, a, http.MethodGet, "job?id="+id)
			return strings.Contains(page, want), page
		})
	}
}

// The queue drops a message that is requeued more than twice.
func TestSearchKeepsDeadLettersAndTheirOrder(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		p := limitedPools()["passive"](r)
		want := fillNumbered(r, p.dead, p.queue, 6)
		for range 5 {
			r.Holds(p.dead, len(want))
			found := 0
			_, err := messages.Service{Dialer: amqp.Dialer{URL: r.URL}}.FindDead(t.Context(), p.dead, "2", func(*broker.Delivery, *dlq.Letter) { found++ })
			if err != nil || found != 1 {
				t.Fatalf("got %d matches, %v, want 1", found, err)
			}
		}
		r.Holds(p.dead, len(want))
		var got []string
		for _, d := range r.Take(p.dead, len(want)) {
			got = append(got, string(d.Body))
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
