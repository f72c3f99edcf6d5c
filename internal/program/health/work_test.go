package health_test

import (
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/health"
	"github.com/magne-actors/magne-actors/supervisor"
)

// day is a pool of four workers that is judged each minute from noon on.
type day struct {
	actors.PoolStats
	minute, waiting int
	broker          string
	leased          int64         // stored jobs that wait in the pool
	others          int           // consumers
	shared          bool          // the queue may have a single active consumer
	dead            int           // messages in the dead-letter queue
	delayed         *int          // messages in the delay queues
	oldest          time.Duration // for how long one task has been running
	worker          supervisor.Node
	alive           time.Time // the last sign of life of its running tasks
}

func (d *day) finish(n int64, each time.Duration) {
	d.Acked += n
	d.Outcomes.Succeeded += n
	d.Outcomes.SuccessTime += time.Duration(n) * each
	d.Outcomes.LongestTime = max(d.Outcomes.LongestTime, each)
	d.Outcomes.FailedInARow, d.Outcomes.SnoozedInARow = 0, 0
	d.Durations = actors.Histogram{Counts: []int64{d.Acked}, Sum: d.Durations.Sum + float64(n)*each.Seconds()}
}

// fail ends n attempts with an error, and retries them.
func (d *day) fail(n int64) {
	if d.Outcomes.FailedInARow == 0 {
		d.Outcomes.FailingSince = noon.Add(time.Duration(d.minute) * time.Minute)
	}
	d.Retried += n
	d.Outcomes.Failed += n
	d.Outcomes.FailedInARow += n
	d.Outcomes.LastError = "connection refused"
}

// snooze ends n attempts with a request to run later. jobs is how many jobs are then waiting.
func (d *day) snooze(n, jobs int64) {
	if d.Outcomes.SnoozedInARow == 0 {
		d.Outcomes.SnoozingSince = d.now()
	}
	d.Retried += n
	d.Outcomes.SnoozedInARow += n
	d.Outcomes.LastSnooze, d.Running, d.Retrying, d.NextRetry = "503 Service Unavailable", 0, jobs, noon.Add(time.Hour)
}

func (d *day) now() time.Time { return noon.Add(time.Duration(d.minute) * time.Minute) }

// down is a pool whose 200 tasks have failed at noon and are retried after an hour.
func down(d *day) {
	d.Running, d.Retrying, d.NextRetry = 0, 200, noon.Add(time.Hour)
	if d.minute == 0 {
		d.fail(200)
		d.Outcomes.TaskFailingSince = noon
	}
}

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func live(minutes int, each func(*day)) (r health.Report) {
	judge := health.Judge{StuckAfter: time.Minute}
	d := &day{broker: "connected", PoolStats: actors.PoolStats{Pool: "p", Queue: "q", Consuming: true, Paused: true, Size: 4, Workers: 4, Running: 4}}
	for ; d.minute <= minutes; d.minute++ {
		each(d)
		now := noon.Add(time.Duration(d.minute) * time.Minute)
		queues := map[string]health.Queue{"q": {Ready: d.waiting, Consumers: 1 + d.others, Shared: d.shared}, "dead": {Ready: d.dead}}
		if d.delayed != nil {
			queues[health.Delayed] = health.Queue{Ready: *d.delayed, At: now}
		}
		r = judge.Judge(health.Input{
			Now: now, Pools: []actors.PoolStats{d.PoolStats}, Answer: health.Answer{At: now, Queues: queues},
			Tree:       &supervisor.Node{State: "up", Children: []*supervisor.Node{{ID: "broker", State: d.broker}, {ID: "router:p", Queued: new(d.Queued + d.leased)}, {ID: "pool:p", Children: []*supervisor.Node{&d.worker}}}},
			AliveUntil: func(string) time.Time { return d.alive },
			Overdue: func(_ string, limit time.Duration) (int, actors.Task) {
				if d.oldest <= limit {
					return 0, actors.Task{}
				}
				return 1, actors.Task{ID: "7", Name: "resize", Since: now.Add(-d.oldest)}
			},
		})
	}
	return r
}

// replaysBesideCancelled is a pool with 12 cancelled jobs and 5 failed ones, of which one is replayed
// and four are dropped.
func replaysBesideCancelled(d *day) {
	d.DeadQueue = "dead"
	d.DeadLettered = 17
	d.NotFailed = 12
	d.dead = 17 - 5*d.minute
	d.finish(int64(d.minute), time.Second)
}

// storedJobs is a pool with a growing backlog in the job store, in which so many jobs finish each minute.
func storedJobs(limit string, leased, finished int64) func(*day) {
	return func(d *day) {
		d.Records = &actors.RecordCounts{Backlog: map[string]int64{limit: 1000 + 100*int64(d.minute)}}
		d.leased = leased
		d.finish(finished, time.Second)
	}
}

func steady(d *day) { d.waiting = 800; d.finish(100, time.Second) }

// hangs is a pool in which one task has taken so long, and no other ends.
func hangs(usual time.Duration) func(*day) {
	return func(d *day) {
		d.waiting = 9
		if d.minute == 0 {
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
		{"done", 5, func(d *day) { d.Running, d.Acked = 0, 1 }, "Idle. Nothing to do. The last job finished at 12:00."},
		{"long tasks that keep nobody waiting", 50, func(*day) {}, "Works. No job has to wait."},
		{"duplicates of long unique jobs", 20, storedJobs("unique:sync", 0, 0), "Busy. 3,000 jobs wait in the job store for a unique key of the task sync."},
		{"stored jobs and hanging workers", 20, storedJobs("task:mail", 8, 0), "Stuck. Nothing has finished for 20 minutes."},
		{"stored jobs and too few workers", 20, storedJobs("task:mail", 8, 10), "Falling behind. For 20 minutes, more jobs have arrived than it has finished. 3,000 jobs wait in the job store for the throttle task:mail."},
		{"stored jobs and a throttle", 20, func(d *day) {
			storedJobs("task:mail", 8, 10)(d)
			d.Throttle = &supervisor.Throttle{Name: "task:mail", Rate: 1, Waiting: 8}
		}, "Busy. 3,000 jobs wait in the job store for the throttle task:mail."},
		{"jobs that were deferred before a restart", 1, func(d *day) { d.Reorders, d.delayed = true, new(1800) }, "Works. Its queue is empty, but the delay queues hold 1,800 messages. `magne-actors delayed list --queue q` shows whether jobs of this pool are among them."},
		{"jobs that were delayed after a restart", 1, func(d *day) { d.Reorders, d.delayed = true, new(d.minute) }, "Works. No job has to wait."},
		{"a deferred backlog", 0, func(d *day) { d.Running, d.Deferred, d.DeferredUntil = 0, 886, noon.Add(20*time.Second) }, "Busy. Fair queuing has deferred 886 jobs of keys with a backlog. The last returns to the queue at 12:00:20."},
		{"a suspect", 0, func(d *day) { d.AloneIn = "q" }, "Busy. No other job starts while a message of the pool q runs alone: it is suspected of crashing the instance."},
		{"a backlog", 90, steady, "Busy. All 4 workers have work. A new job starts in about 8 minutes."},
		{"a growing one", 25, func(d *day) { d.waiting += 20; d.finish(100, time.Second) }, "Falling behind. For 25 minutes, more jobs have arrived than it has finished."},
		{"dead letters", 30, func(d *day) { d.Acked++; d.DeadLettered++ }, "Failing. Half of its jobs have failed since 12:21."},
		{"cancelled jobs", 1, func(d *day) { d.DeadLettered += 12; d.NotFailed += 12 }, "Works. No job has to wait."},
		{"failures among cancelled jobs", 1, func(d *day) { d.DeadLettered += 14; d.NotFailed += 12 }, "Failing. All of its jobs have failed since 12:00."},
		{"only cancelled jobs are left after a replay", 1, replaysBesideCancelled, "Works. No job has to wait."},
		{"undelivered child jobs, which have their own warning", 1, func(d *day) { d.Undelivered += 40 }, "Works. No job has to wait."},
		{"one dead letter", 1, func(d *day) { d.DeadLettered = 1 }, "Works. No job has to wait."},
		{"quick tasks hang", 14, hangs(time.Second), "Stuck. Nothing has finished for 14 minutes."},
		{"slow ones have their time", 49, hangs(5 * time.Minute), "Busy. All 4 workers have work."},
		{"and no more", 50, hangs(5 * time.Minute), "Stuck. Nothing has finished for 50 minutes."},
		{"the first ones hang", 1, func(d *day) { d.waiting = 1 }, "Stuck. Nothing has finished for 60 seconds."},
		{"work after a quiet hour", 60, func(d *day) { d.waiting, d.Running = d.minute/60, int64(d.minute/60*4) }, "Busy. All 4 workers have work."},
		{"each hangs until its timeout", 4, func(d *day) { d.fail(8); d.waiting, d.Durations.Counts = 1, []int64{d.Retried} }, "Failing. None of 40 attempts since 12:00 has succeeded."},
		{"retries that help", 4, func(d *day) { d.fail(8); d.finish(1, time.Second) }, "Works. No job has to wait."},
		{"a service has just gone down", 0, down, "Idle. No job is due. 200 retries are waiting; the next is due at 13:00."},
		{"a task reports progress", 14, func(d *day) { hangs(time.Second)(d); d.alive = d.now() }, "Busy. All 4 workers have work."},
		{"its reports have ended", 14, func(d *day) { hangs(time.Second)(d); d.alive = noon.Add(13 * time.Minute) }, "Stuck. Nothing has finished for 14 minutes."},
		{"a task is within its time limit", 50, func(d *day) { hangs(time.Second)(d); d.alive = noon.Add(6 * time.Hour) }, "Busy. All 4 workers have work."},
		{"a service is still down", 50, down, "Failing. None of 200 attempts since 12:00 has succeeded. 200 retries are waiting; the next is due at 13:00:00."},
		{"the retries were deleted", 5, func(d *day) { down(d); d.delayed = new(0) }, "Idle. Nothing to do."},
		{"the delay queues were counted too early", 0, func(d *day) { down(d); d.delayed = new(0) }, "Idle. No job is due. 200 retries are waiting; the next is due at 13:00."},
		{"one retry", 0, func(d *day) { down(d); d.Retrying, d.Outcomes.FailedInARow = 1, 1 }, "Idle. No job is due. 1 retry is due at 13:00."},
		{"jobs sent for later", 5, func(d *day) { d.Retried += 8 }, "Works. No job has to wait."},
		{"a queue shared with other instances", 9, func(d *day) { steady(d); d.others = 2 }, "Busy. All 4 workers have work."},
		{"a standby", 9, func(d *day) { d.Running, d.waiting, d.shared = 0, 800, true }, "Idle. Jobs wait, but the broker sends it none. That is normal for the standby of a single active consumer."},
		{"the active consumer between two jobs", 9, func(d *day) { steady(d); d.Running, d.shared = 0, true }, "Busy. Jobs wait for their turn. A new job starts in about 8 minutes."},
		{"a pool that is full with its own retry", 0, func(d *day) { d.Running, d.InFlight, d.waiting, d.shared = 0, 1, 800, true }, "Busy. Jobs wait for their turn."},
		{"a queue that has only ordinary consumers", 0, func(d *day) { d.Running, d.waiting = 0, 800 }, "Busy. Jobs wait for their turn."},
		{"a queue with priorities", 9, func(d *day) { steady(d); d.Reorders = true }, "Busy. All 4 workers have work."},
		{"a rate that has dropped", 9, func(d *day) { d.waiting = 800; d.finish(100-int64(d.minute/9*80), time.Second) }, "Busy. All 4 workers have work."},
		{"a burst", 9, func(d *day) { steady(d); d.Throttle = &supervisor.Throttle{Rate: 0.1, Burst: 1000} }, "Busy. All 4 workers have work."},
		{"a hanging job was cancelled", 5, func(d *day) {
			hangs(time.Second)(d)
			if d.minute == 5 {
				d.DeadLettered, d.Outcomes.Cancelled, d.Durations = 1, 1, actors.Histogram{Counts: []int64{2}, Sum: 301}
			}
		}, "Stuck. Nothing has finished for 5 minutes."},
		{"it replaces its consumer", 5, func(d *day) {
			steady(d)
			d.Delivered, d.Consuming, d.Liveness.Since = d.Acked, d.minute < 5, noon.Add(5*time.Minute-time.Second/10)
		}, "Busy. All 4 workers have work. A new job starts in about 8 minutes."},
		{"throttled", 9, func(d *day) {
			d.Running, d.Queued, d.Throttle = 1, 3, &supervisor.Throttle{Name: "api", Rate: 0.001, Waiting: 3}
		}, "Busy. Jobs wait for the throttle api."},
		{"no worker", 2, func(d *day) { d.Running, d.Workers, d.Queued = 0, 0, 4 }, "Stuck. None of its workers is up."},
		{"a worker is loading", 2, func(d *day) {
			d.Running, d.Workers, d.Consuming, d.waiting, d.worker = 0, 0, false, 4, supervisor.Node{Kind: "slot", State: "starting"}
		}, "Stopped. It takes no jobs until a worker has started."},
		{"a worker has failed to load", 2, func(d *day) {
			d.Running, d.Workers, d.Consuming, d.waiting, d.worker = 0, 0, false, 4, supervisor.Node{Kind: "slot", State: "starting", LastExitWhy: "start"}
		}, "Stuck. None of its workers is up."},
		{"no broker", 0, func(d *day) { d.broker, d.Consuming = "connecting", false }, "Stuck. The broker does not answer."},
		{"paused", 9, func(d *day) { d.waiting, d.Suspended, d.Liveness.Since = 5, true, noon }, "Paused. By an operator, since 12:00."},
		{"purged", 9, func(d *day) { d.Purging, d.Suspended, d.Liveness.Since = true, true, noon }, "Paused. For a purge of its queue, since 12:00."},
		{"parked", 0, func(d *day) { d.Parked = true }, "Stopped. Its workers crashed too often, so it was given up."},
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

func TestWarnings(t *testing.T) {
	quick := func(oldest time.Duration) func(*day) {
		return func(d *day) { d.finish(100, time.Second/10); d.oldest = oldest }
	}
	for _, c := range []struct {
		name    string
		minutes int
		each    func(*day)
		want    string // the kind and the cause
	}{
		{"a busy pool", 90, steady, ""},
		{"a service is down", 1, down, "tasks_failing: None of 200 attempts since 12:00 has succeeded. 200 retries are waiting; the next is due at 13:00:00. Last error: connection refused"},
		{"other jobs still succeed", 1, func(d *day) { down(d); d.finish(5, time.Second) }, "tasks_failing: Most attempts of the last 10 minutes have failed. 200 retries are waiting; the next is due at 13:00:00. Last error: connection refused"},
		{"an endpoint answers 503", 2, func(d *day) { d.snooze(40, 20) }, "tasks_failing: None of 120 attempts since 12:00 has succeeded. The jobs keep asking to run later. 20 retries are waiting; the next is due at 13:00:00. Last error: 503 Service Unavailable"},
		{"it has done so for a minute", 1, func(d *day) { d.snooze(40, 20) }, ""},
		{"each job snoozes once", 30, func(d *day) { d.snooze(10, 10*int64(d.minute+1)) }, ""},
		{"one job polls", 9, func(d *day) { d.snooze(6, 1) }, ""},
		{"it polls for too long", 10, func(d *day) { d.snooze(6, 1) }, "tasks_failing: None of 66 attempts since 12:00 has succeeded. The jobs keep asking to run later. 1 retry is due at 13:00:00. Last error: 503 Service Unavailable"},
		{"a rate limiter snoozes", 30, func(d *day) { d.finish(1, time.Second); d.snooze(900, 60) }, ""},
		{"a rate limiter raises errors", 30, func(d *day) {
			d.finish(30, 2*time.Second)
			d.fail(900)
			d.Retrying, d.Outcomes.TaskFailingSince = 60, d.now()
		}, ""},
		{"jobs wait for a long one that holds a lock", 9, func(d *day) {
			if d.minute == 0 {
				d.finish(1, 10*time.Minute)
			}
			d.snooze(900, 60)
			d.Running = 1
		}, ""},
		{"a Celery rate limit defers a backlog", 0, func(d *day) {
			d.Deferred, d.DeferredUntil, d.Throttle = 500, noon.Add(time.Hour), &supervisor.Throttle{Name: "rate_limit"}
		}, ""},
		{"a delayed job came early", 9, func(d *day) { d.Early = 1 }, "delays_early: Delayed jobs have left the delay queues before they were due. The pool has delayed them again."},
		{"it came early long ago", 10, func(d *day) { d.Early = 1 }, ""},
		{"it has recovered", 3, func(d *day) {
			if d.minute < 3 {
				d.DeadLettered += 50
			} else {
				d.finish(5, time.Second)
			}
		}, ""},
		{"a few of many fail", 20, func(d *day) { d.fail(5); d.finish(100, time.Second); d.Retrying = 50 }, ""},
		{"one hangs", 5, quick(4 * time.Minute), "tasks_hanging: 1 job may be hanging. The oldest, resize (id 7), has been running for 4 minutes. A job usually takes 100 milliseconds."},
		{"one is a little slow", 5, quick(50 * time.Second), ""},
		{"long tasks have succeeded before", 5, func(d *day) { quick(4 * time.Minute)(d); d.Outcomes.LongestTime = 3 * time.Minute }, ""},
		{"the first task is long", 9, func(d *day) { d.oldest = 9 * time.Minute }, ""},
		{"the first task hangs", 11, func(d *day) { d.oldest = 11 * time.Minute }, "tasks_hanging: 1 job may be hanging. The oldest, resize (id 7), has been running for 11 minutes."},
		{"two crashes", 1, func(d *day) { d.Outcomes.Crashes++ }, ""},
		{"three crashes", 2, func(d *day) { d.Outcomes.Crashes++; d.Outcomes.LastCrash = "signal 9" }, "workers_crashing: Workers have crashed 3 times in the last 10 minutes. Last crash: signal 9"},
		{"three recovered panics", 2, func(d *day) { d.Outcomes.Crashes++; d.Outcomes.Panics++ }, "workers_crashing: Handlers have panicked 3 times in the last 10 minutes. Each panic is a failed attempt, and other jobs keep running."},
		{"crashes long ago", 10, func(d *day) { d.Outcomes.Crashes = 8 }, ""},
		{"a reconnection", 3, func(d *day) {
			if d.minute == 3 {
				d.broker, d.Consuming = "connecting", false
			}
		}, ""},
		{"no broker", 1, func(d *day) { d.broker, d.Consuming = "connecting", false }, "pool_stuck: The broker does not answer."},
		{"a growing queue", 25, func(d *day) { d.waiting += 20; d.finish(100, time.Second) }, "falling_behind: For 25 minutes, more jobs have arrived than it has finished. The queue holds 520 jobs."},
		{"a deferred backlog that is nearly due", 1, func(d *day) {
			d.finish(100, time.Second)
			d.Deferred, d.DeferredUntil = 5, noon.Add(65*time.Second)
		}, "backlog_deferred: Fair queuing has deferred 5 jobs of keys with a backlog. The last returns to the queue at 12:01:05. " +
			"They wait in the delay queues, so the length of the queue does not include them."},
		{"briefly deferred after a backlog", 1, func(d *day) {
			d.finish(100, time.Second)
			d.Deferred, d.DeferredUntil = 5, noon.Add(time.Duration(1+d.minute)*31*time.Second)
		}, ""},
		{"briefly deferred after a purge", 1, func(d *day) {
			d.finish(100, time.Second)
			d.Deferred, d.DeferredUntil = 5, noon.Add([]time.Duration{time.Hour, 62 * time.Second}[d.minute])
		}, ""},
		{"briefly deferred", 0, func(d *day) { d.Deferred, d.DeferredUntil = 5, noon.Add(time.Second) }, ""},
		{"paused", 9, func(d *day) { d.waiting, d.Running, d.Suspended = 5, 0, true }, ""},
	} {
		got := ""
		for _, w := range live(c.minutes, c.each).Work.Warnings {
			got += w.Kind + ": " + w.Cause
			if w.Name != "p" || w.Remedy == "" {
				t.Errorf("%s: got %+v, want the pool's name and a remedy", c.name, w)
			}
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestRemedyWithoutAFile(t *testing.T) {
	judge := health.Judge{StuckAfter: time.Minute, NoFile: true}
	r := judge.Judge(health.Input{
		Now: noon, Pools: []actors.PoolStats{{Pool: "p", Consuming: true, Running: 1}},
		Overdue: func(string, time.Duration) (int, actors.Task) { return 1, actors.Task{Since: noon} },
	})
	if len(r.Found) != 1 || !strings.Contains(r.Found[0].Remedy, "time_limit") || !strings.Contains(r.Found[0].Remedy, "MAGNE_CONTROL_STUCK_AFTER") {
		t.Errorf("got %+v, want a remedy that names time_limit and the environment variable", r.Found)
	}
}

func TestHistoryOfTheLastHourSurvivesAReload(t *testing.T) {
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

func TestReplicasAreOnePool(t *testing.T) {
	var all control.Work
	for i, c := range []struct {
		each func(*day)
		want string
	}{
		{func(d *day) { steady(d); d.others = 1 }, "Busy. All 4 workers have work."},
		{steady, "Busy. All 8 workers have work. A new job starts in about 4 minutes."},
		{hangs(time.Second), "Stuck. Nothing has finished for 5 minutes. This applies to only some replicas."},
		{steady, "Stuck. Nothing has finished for 5 minutes. This applies to only some replicas."},
	} {
		health.AddReplica(&all, i+1, live(5, c.each).Work, noon)
		if got := all.Pools[0].Says(); got != c.want || len(all.Pools) != 1 {
			t.Errorf("%d copies: got %q of %d pools, want %q of one", i+1, got, len(all.Pools), c.want)
		}
	}
}

func TestTheHistoryHasTheJobsThatALimitHoldsBack(t *testing.T) {
	hour := live(2, storedJobs("task:resize", 0, 60)).Work.Pools[0].Hour
	if got := hour[1].Stored; got != 1100 {
		t.Errorf("got %d stored jobs in the second minute, want 1100", got)
	}
}

func TestIdleTimeDoesNotLowerTheEstimatedRate(t *testing.T) {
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

func TestFailingLastsWhileRetriesComeAndGo(t *testing.T) {
	var judge health.Judge
	for second, waiting := range []int64{3, 1, 2, 3} {
		s := actors.PoolStats{Pool: "p", Consuming: true, Retrying: waiting, Outcomes: actors.Outcomes{Failed: 3, FailedInARow: 3, FailingSince: noon.Add(-10 * time.Second)}}
		tree := &supervisor.Node{State: "up", Children: []*supervisor.Node{{ID: "broker", State: "connected"}}}
		r := judge.Judge(health.Input{Now: noon.Add(time.Duration(second) * time.Second), Pools: []actors.PoolStats{s}, Tree: tree})
		if w := r.Work; w.Pools[0].Condition != control.Failing || len(w.Warnings) != 1 {
			t.Errorf("with %d retries waiting: got %q and %v, want a failing pool with its warning", waiting, w.Pools[0].Says(), w.Warnings)
		}
	}
}

func TestPoolWithoutAWayToGetAWorkerIsNotReady(t *testing.T) {
	for name, c := range map[string]struct {
		maxSize, queued int64
		workers         []*supervisor.Node
		ready           bool
	}{
		"fixed size":                {},
		"autoscaled, at its limit":  {maxSize: 1},
		"autoscaled, and jobs wait": {maxSize: 2, queued: 1},
		"autoscaled and idle":       {maxSize: 2, ready: true},
		"a worker is restarting":    {workers: []*supervisor.Node{{ID: "p/1"}}, ready: true},
	} {
		r := new(health.Judge).Judge(health.Input{
			Now: noon, Pools: []actors.PoolStats{{Pool: "p", Consuming: true, Size: 1, MaxSize: c.maxSize, Queued: c.queued}},
			Tree: &supervisor.Node{State: "up", Children: []*supervisor.Node{{ID: "pool:p", State: "up", Children: c.workers}}},
		})
		if r.Ready != c.ready {
			t.Errorf("%s: got ready %t, want %t", name, r.Ready, c.ready)
		}
	}
}
