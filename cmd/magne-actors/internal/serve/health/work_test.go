package health_test

import (
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/serve/health"
	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/supervisor"
)

// day is a pool of four workers that is judged each minute from noon on.
type day struct {
	actors.PoolStats
	minute, waiting int
	broker          string
}

func (d *day) finish(n int64, each time.Duration) {
	d.Acked += n
	d.Durations = actors.Histogram{Counts: []int64{d.Acked}, Sum: d.Durations.Sum + float64(n)*each.Seconds()}
}

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func live(minutes int, each func(*day)) (r health.Report) {
	judge := health.Judge{StuckAfter: time.Minute}
	d := &day{broker: "connected", PoolStats: actors.PoolStats{Pool: "p", Queue: "q", Consuming: true, Paused: true, Size: 4, Workers: 4, Running: 4}}
	for ; d.minute <= minutes; d.minute++ {
		each(d)
		now := noon.Add(time.Duration(d.minute) * time.Minute)
		r = judge.Judge(health.Input{
			Now: now, Pools: []actors.PoolStats{d.PoolStats}, Answer: health.Answer{At: now, Queues: map[string]health.Queue{"q": {Ready: d.waiting, Consumers: 1}}},
			Tree: &supervisor.Node{State: "up", Children: []*supervisor.Node{{ID: "broker", State: d.broker}}},
		})
	}
	return r
}

func steady(d *day) { d.waiting = 800; d.finish(100, time.Second) }

// hangs is a pool in which one task has taken so long, and no other ends.
func hangs(usual time.Duration) func(*day) {
	return func(d *day) {
		if d.waiting = 9; d.minute == 0 {
			d.finish(1, usual)
		}
	}
}

func TestConditions(t *testing.T) {
	for _, c := range []struct {
		name    string
		minutes int
		each    func(*day)
		want    string
	}{
		{"done", 5, func(d *day) { d.Running, d.Acked = 0, 1 }, "Idle. Nothing to do. The last task finished at 12:00."},
		{"long tasks that keep nobody waiting", 50, func(*day) {}, "Works. No task has to wait."},
		{"a deferred backlog", 0, func(d *day) { d.Running, d.Deferred, d.DeferredUntil = 0, 886, noon.Add(20*time.Second) }, "Busy. Fair queuing has put off 886 tasks of keys with a backlog. The last returns at 12:00:20."},
		{"a suspect", 0, func(d *day) { d.AloneIn = "q" }, "Busy. No other task starts while a message of the pool q runs alone: it is suspected of ending the instance."},
		{"a backlog", 90, steady, "Busy. All 4 workers have work. A new task starts in about 8 minutes."},
		{"a growing one", 25, func(d *day) { d.waiting += 20; d.finish(100, time.Second) }, "Falling behind. More comes than it finishes, for 25 minutes."},
		{"dead letters", 30, func(d *day) { d.Acked++; d.DeadLettered++ }, "Failing. Half of its tasks have failed since 12:21."},
		{"one dead letter", 1, func(d *day) { d.DeadLettered = 1 }, "Works. No task has to wait."},
		{"quick tasks hang", 14, hangs(time.Second), "Stuck. Nothing has finished for 14 minutes."},
		{"slow ones have their time", 49, hangs(5 * time.Minute), "Busy. All 4 workers have work."},
		{"and no more", 50, hangs(5 * time.Minute), "Stuck. Nothing has finished for 50 minutes."},
		{"the first ones hang", 1, func(d *day) { d.waiting = 1 }, "Stuck. Nothing has finished for 60 seconds."},
		{"work after a quiet hour", 60, func(d *day) { d.waiting, d.Running = d.minute/60, int64(d.minute/60*4) }, "Busy. All 4 workers have work."},
		{"each hangs until its timeout", 4, func(d *day) { d.Retried += 8; d.waiting, d.Durations.Counts = 1, []int64{d.Retried} }, "Failing. None of 40 attempts since 12:00 has succeeded."},
		{"retries that help", 4, func(d *day) { d.Retried += 8; d.Acked++ }, "Works. No task has to wait."},
		{"throttled", 9, func(d *day) {
			d.Running, d.Queued, d.Throttle = 1, 3, &supervisor.Throttle{Name: "api", Rate: 0.001, Waiting: 3}
		}, "Busy. Tasks wait for the throttle api."},
		{"no worker", 2, func(d *day) { d.Running, d.Workers, d.Queued = 0, 0, 4 }, "Stuck. None of its workers is up."},
		{"no broker", 0, func(d *day) { d.broker, d.Consuming = "connecting", false }, "Stuck. The broker does not answer."},
		{"paused", 9, func(d *day) { d.waiting, d.Suspended, d.Liveness.Since = 5, true, noon }, "Paused. By an operator, since 12:00."},
		{"parked", 0, func(d *day) { d.Parked = true }, "Stopped. Its workers ended too often. Somebody must start it."},
	} {
		r := live(c.minutes, c.each)
		w := r.Work.Pools[0]
		if got := w.Says(); got != c.want || r.Pools[0].Sentence != w.Sentence {
			t.Errorf("%s: got %q, and for the probe %q, want %q", c.name, got, r.Pools[0].Sentence, c.want)
		}
		if want := w.Condition != control.Stuck && w.Condition != control.Stopped; r.Ready != want {
			t.Errorf("%s: got ready %v, want %v", c.name, r.Ready, want)
		}
	}
}

func TestTheHourOutlivesAReload(t *testing.T) {
	hour := live(90, func(d *day) {
		if d.minute == 70 {
			d.Acked = 0
		}
		steady(d)
	}).Work.Pools[0].Hour
	var finished int64
	for _, m := range hour {
		finished += m.Finished
	}
	if len(hour) != 60 || finished != 6000 {
		t.Errorf("got %d tasks in %d minutes, want 6000 in 60", finished, len(hour))
	}
}

func TestCopiesAreOnePool(t *testing.T) {
	var all control.Work
	for i, c := range []struct {
		each func(*day)
		want string
	}{
		{steady, "Busy. All 4 workers have work. A new task starts in about 8 minutes."},
		{steady, "Busy. All 8 workers have work. A new task starts in about 4 minutes."},
		{hangs(time.Second), "Stuck. Nothing has finished for 5 minutes. That is not so in all copies."},
		{steady, "Stuck. Nothing has finished for 5 minutes. That is not so in all copies."},
	} {
		health.AddCopy(&all, i+1, live(5, c.each).Work, noon)
		if got := all.Pools[0].Says(); got != c.want || len(all.Pools) != 1 {
			t.Errorf("%d copies: got %q of %d pools, want %q of one", i+1, got, len(all.Pools), c.want)
		}
	}
}

func TestARestDoesNotLengthenTheWait(t *testing.T) {
	var judge health.Judge
	var r health.Report
	for second := range int64(56) {
		s := actors.PoolStats{Pool: "p", Queue: "q", Consuming: true, Size: 1, Workers: 1}
		if second > 45 {
			s.Running, s.Acked, s.Queued = 1, second-45, 20
		}
		r = judge.Judge(health.Input{Now: noon.Add(time.Duration(second) * time.Second), Pools: []actors.PoolStats{s}, Tree: &supervisor.Node{State: "up"}})
	}
	if got := r.Work.Pools[0].PerMinute; got != 60 {
		t.Errorf("got %v tasks a minute, want 60", got)
	}
}
