package e2e_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// A pool is scaled, limited, paused and resumed under load, and one job is cancelled. No job is lost or runs
// twice, the events show each operation, and the other pool is not affected.
func TestOperateUnderLoad(t *testing.T) {
	t.Parallel()
	e := instance.NewEndpoint(t)
	const published = 400
	a := instance.Start(t, instance.Setup{Pools: strings.Replace(instance.Hook("mail", e.URL, "workers: 2\nslots: 2\nwatermarks: {high: 20, low: 10}"), "p:", "mail:", 1) +
		"sms: {queue: sms, watermarks: {high: 50}, tasks: {fine: {builtin: echo}}}\n"})
	watch := instance.Spawn(t, a.Dir, nil, nil, "events", "mail", "-w", "-o", "json", "--socket", a.Socket)

	e.Hold()
	instance.PublishNumbers(t, a, "hook", 0, published)
	e.HasBegun(t, 4)
	a.Look(0, "scale", "mail", "5")
	e.HasBegun(t, 10)
	a.Look(0, "scale", "mail", "1") // what runs goes on
	a.UntilNode("pool:mail", "one worker, and all ten tasks", func(n *supervisor.Node) bool { return n.Detail == "1/1" && len(n.Children) == 1 })
	if n := strings.Count(a.Look(0, "tasks"), "hook"); n != 10 {
		t.Errorf("%d tasks are shown, want the 10 that run", n)
	}
	cancelled := cancelOne(t, a)

	a.Look(0, "pause", "mail")
	a.UntilNode("router:mail", "suspended, with what runs", func(n *supervisor.Node) bool {
		return n.State == "suspended" && instance.Number(n.InFlight) == 9
	})
	a.Look(0, "limit", "mail", "high=30", "low=5")
	e.Release()
	a.Empty("mail")
	done := len(e.DoneRuns())
	a.PublishTo("sms", 50, "fine")
	a.Settled("sms", 50) // the other pool is not paused
	if n := len(e.DoneRuns()); n != done || n != 9 {
		t.Errorf("%d tasks done while paused, then %d; want the 9 that ran", done, n)
	}
	a.Look(0, "resume", "mail")
	a.UntilNode("router:mail", "consumes with the new limits", func(n *supervisor.Node) bool {
		return n.State != "suspended" && instance.Number(n.High) == 30 && instance.Number(n.Low) == 5
	})
	e.HasDone(t, published-1)
	a.Empty("mail")
	for key, n := range e.BegunRuns() {
		if n != 1 {
			t.Errorf("task %s was run %d times", key, n)
		}
	}
	b := instance.Dial(t, "amqp://guest:guest@"+a.Listen+"/")
	if d := b.Take(instance.Dead("mail"), 1)[0]; d.MessageId != cancelled || d.Headers["x-reason"] != "cancelled" {
		t.Errorf("dead-lettered: %s, %v; want %s, cancelled", d.MessageId, d.Headers, cancelled)
	}
	sees(t, watch, "router:mail", "consuming", "suspended", "limited", "consuming")
	logsArePoolsOwn(t, a, "mail", "sms")
	a.Stop()
	if code := watch.Wait(); code != 3 {
		t.Errorf("exit code of events -w after the end of the instance: got %d, want 3", code)
	}
}

// cancelOne cancels one of the tasks that run, and returns its id. Its worker is one
// that was scaled away: mail/1 would begin another task.
func cancelOne(t *testing.T, a *instance.App) string {
	t.Helper()
	tasks := instance.Decode[[]struct{ ID, Worker string }](t, a.Look(0, "tasks", "-o", "json"))
	testenv.Eventually(t, "shell completion offers a running job within its time limit", func() (bool, any) {
		offered := instance.Command(t, nil, "__complete", "cancel", "--socket", a.Socket, "").Stdout
		return strings.Contains(offered, tasks[0].ID+"\t"), offered
	})
	i := slices.IndexFunc(tasks, func(task struct{ ID, Worker string }) bool { return task.Worker != "mail/1" })
	instance.Contains(t, a.Look(0, "cancel", tasks[i].ID), "is cancelled: 1 job")
	a.UntilNode("router:mail", "one less runs", func(n *supervisor.Node) bool { return instance.Number(n.Running) == len(tasks)-1 })
	return tasks[i].ID
}

// sees waits until events -w has shown these types for a node, in this order, whatever
// else there was between them.
func sees(t *testing.T, watch *instance.Process, node string, types ...supervisor.EventType) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprintf("events -w shows %v of %s", types, node), func() (bool, any) {
		left := types
		var got []supervisor.EventType
		for line := range strings.Lines(watch.Stdout.String()) {
			var e supervisor.Event
			if json.Unmarshal([]byte(line), &e) != nil || e.ID != node { // a line may be half written
				continue
			}
			got = append(got, e.Type)
			if len(left) > 0 && left[0] == e.Type {
				left = left[1:]
			}
		}
		return len(left) == 0, got
	})
}

// logsArePoolsOwn checks that `logs` for one pool shows no lines of another.
func logsArePoolsOwn(t *testing.T, a *instance.App, pool, other string) {
	t.Helper()
	entries := instance.Decode[[]control.Entry](t, a.Look(0, "logs", pool, "-o", "json"))
	about := func(e control.Entry, pool string) bool {
		return slices.ContainsFunc(e.Attrs, func(attr control.Attr) bool {
			word, _ := attr.Value.(string)
			return attr.Key == "pool" && word == pool || attr.Key == "actor" && strings.Contains(word, pool)
		})
	}
	for _, e := range entries {
		if about(e, other) || !about(e, pool) {
			t.Errorf("logs %s: %+v", pool, e)
		}
	}
	if len(entries) < 4 { // consuming, suspended, limited, resumed
		t.Errorf("logs %s: %d entries", pool, len(entries))
	}
	all := instance.Decode[[]control.Entry](t, a.Look(0, "logs", "-o", "json"))
	if !slices.ContainsFunc(all, func(e control.Entry) bool { return about(e, other) }) {
		t.Errorf("logs: nothing about %s", other)
	}
}
