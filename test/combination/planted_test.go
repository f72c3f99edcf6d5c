package combination

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// example is a handwritten scenario with its record. It has the jobs a, b and c, which must
// succeed unless a test case changes them.
type example struct {
	scenario
	record
	a, b, c *job
	clock   micros
}

func newExample() *example {
	e := &example{scenario: scenario{instances: 1, workers: 2, concurrency: 1}, clock: 1e9}
	e.a, e.b, e.c = e.job("a"), e.job("b"), e.job("c")
	return e
}

func (e *example) job(key string) *job {
	j := &job{Key: key, Plan: []string{"ok"}}
	e.jobs = append(e.jobs, j)
	return j
}

func (e *example) add(events ...event) {
	for _, ev := range events {
		e.wait(time.Millisecond)
		ev.Time = e.clock
		e.journal = append(e.journal, ev)
	}
}

func (e *example) wait(d time.Duration) { e.clock = e.clock.add(d) }

func (e *example) publish(jobs ...*job) {
	for _, j := range jobs {
		ev := event{Kind: evPublish, Key: j.Key}
		if j.expires != 0 {
			ev.Expires = e.clock.add(j.expires)
		}
		e.add(ev)
	}
}

func (e *example) start(j *job, attempt, pid int) {
	e.add(event{Kind: evStart, Key: j.Key, Attempt: attempt, PID: pid})
}

func (e *example) end(j *job, attempt, pid int, result string) {
	e.add(event{Kind: evEnd, Key: j.Key, Attempt: attempt, PID: pid, Result: result})
}

func (e *example) run(j *job, attempt, pid int, result string) {
	e.start(j, attempt, pid)
	e.end(j, attempt, pid, result)
}

// succeed publishes each job and runs it once.
func (e *example) succeed(jobs ...*job) {
	for _, j := range jobs {
		e.publish(j)
		e.run(j, 1, 1, "ok")
	}
}

// overlap runs the jobs at the same time, in the processes with these pids.
func (e *example) overlap(pids ...int) {
	for i, pid := range pids {
		e.publish(e.jobs[i])
		e.start(e.jobs[i], 1, pid)
	}
	for i, pid := range pids {
		e.end(e.jobs[i], 1, pid, "ok")
	}
}

func (e *example) fault(name string) {
	e.add(event{Kind: evBegin, Name: name}, event{Kind: evDone, Name: name})
}

// repeatAfter has a succeed, and then run n more times after a fault.
func (e *example) repeatAfter(fault string, instances, n int, features ...string) {
	e.instances = instances
	e.features = features
	e.succeed(e.a)
	e.fault(fault)
	for range n {
		e.run(e.a, 1, 2, "ok")
	}
}

// repeatChild has a and its child b succeed. After a connection cut, each runs that many more times.
func (e *example) repeatChild(parentRuns, childRuns int) {
	e.b.parent = e.a
	e.succeed(e.a)
	e.run(e.b, 1, 1, "ok")
	e.fault(cutConnection)
	for range parentRuns {
		e.run(e.a, 1, 2, "ok")
	}
	for range childRuns {
		e.run(e.b, 1, 2, "ok")
	}
}

// repeatRetry has a succeed in its second attempt. After a connection cut, each attempt runs that many more times.
func (e *example) repeatRetry(firstRuns, secondRuns int) {
	e.a.Plan = []string{"fail", "ok"}
	e.publish(e.a)
	e.run(e.a, 1, 1, "fail")
	e.run(e.a, 2, 1, "ok")
	e.fault(cutConnection)
	for range firstRuns {
		e.run(e.a, 1, 2, "fail")
	}
	for range secondRuns {
		e.run(e.a, 2, 2, "ok")
	}
}

func (e *example) deadLetter(j *job, reason string) {
	e.dead = append(e.dead, deadLetter{key: j.Key, reason: reason})
}

func (e *example) reply(j *job, state, result string) {
	j.call, e.replies = true, append(e.replies, reply{j.Key, state, result})
}

// waitBehind has b wait for ten seconds while a runs.
func (e *example) waitBehind() {
	e.publish(e.a, e.b)
	e.start(e.a, 1, 1)
	e.wait(10 * time.Second)
	e.end(e.a, 1, 1, "ok")
	e.run(e.b, 1, 1, "ok")
}

// TestChecker plants a violation of each rule. Next to most of them is a similar record that
// the rule must allow.
func TestChecker(t *testing.T) {
	checkPlanted(t, []planted{
		{"all succeed", "", func(e *example) { e.succeed(e.a, e.b, e.c) }},
		{"lost", "outcome", func(e *example) { e.publish(e.a) }},
		{"lost after a kill -9", "outcome", func(e *example) { e.publish(e.a); e.start(e.a, 1, 1); e.fault(killInstance) }},
		{"left in the queue", "outcome", func(e *example) { e.publish(e.a); e.left = []string{"a"} }},
		{"unknown message", "outcome", func(e *example) { e.succeed(e.a); e.left = []string{"x"} }},
		{"innocent dead letter", "outcome", func(e *example) { e.publish(e.a); e.deadLetter(e.a, "delivery_limit") }},
		{"success and dead letter", "outcome", func(e *example) { e.succeed(e.a); e.deadLetter(e.a, "discarded") }},
		{"planned dead letter", "", func(e *example) {
			discard(e.a)
			e.publish(e.a)
			e.run(e.a, 1, 1, "discard")
			e.deadLetter(e.a, "discarded")
		}},
		{"lost dead letter", "outcome", func(e *example) { discard(e.a); e.publish(e.a); e.run(e.a, 1, 1, "discard") }},
		{"cancelled job succeeds", "outcome", func(e *example) { e.a.deadReason = "cancelled"; e.succeed(e.a) }},
		{"cancelled job vanishes", "outcome", func(e *example) { e.a.deadReason = "cancelled"; e.publish(e.a); e.run(e.a, 1, 1, "interrupted") }},
		{"cancelled Celery task is revoked", "", func(e *example) {
			e.features, e.a.deadReason = []string{celery}, "cancelled"
			e.publish(e.a)
			e.run(e.a, 1, 1, "interrupted")
		}},
		{"expired", "", func(e *example) { e.a.expires = -time.Second; e.publish(e.a) }},
		{"dropped before it expires", "outcome", func(e *example) { e.a.expires = time.Hour; e.publish(e.a) }},
		{"lost child", "outcome", func(e *example) { e.b.parent = e.a; e.succeed(e.a) }},
		{"child of a job that never ran", "outcome", func(e *example) { e.b.parent = e.a; e.run(e.b, 1, 1, "ok") }},

		{"runs twice", "duplicates", func(e *example) { e.succeed(e.a); e.run(e.a, 1, 2, "ok") }},
		{"out of order", "order", func(e *example) {
			e.features = []string{inOrder}
			e.publish(e.a, e.b)
			e.run(e.b, 1, 1, "ok")
			e.run(e.a, 1, 1, "ok")
		}},
		{"runs twice after a cut", "", func(e *example) { e.succeed(e.a); e.fault(cutConnection); e.run(e.a, 1, 2, "ok") }},
		{"runs three times after one cut", "duplicates", func(e *example) {
			e.succeed(e.a)
			e.fault(cutConnection)
			e.run(e.a, 1, 2, "ok")
			e.run(e.a, 1, 2, "ok")
		}},
		{"runs on each of three instances while RabbitMQ shuts down, and once more", "", func(e *example) { e.repeatAfter(restartBroker, 3, 3, rabbitMQ) }},
		{"runs three times on three instances after a restart of the embedded broker", "duplicates", func(e *example) { e.repeatAfter(restartBroker, 3, 2) }},
		{"runs five times on three instances after a broker restart", "duplicates", func(e *example) { e.repeatAfter(restartBroker, 3, 4, rabbitMQ) }},
		{"runs three times on one instance after a broker restart", "duplicates", func(e *example) { e.repeatAfter(restartBroker, 1, 2, rabbitMQ) }},
		{"runs three times on three instances after a kill -9 of the broker", "duplicates", func(e *example) { e.repeatAfter(killBroker, 3, 2, rabbitMQ) }},
		{"child is redelivered, and its parent sends it again", "", func(e *example) { e.repeatChild(1, 2) }},
		{"child runs three times although its parent ran once", "duplicates", func(e *example) { e.repeatChild(0, 2) }},
		{"child runs four times although its parent ran twice", "duplicates", func(e *example) { e.repeatChild(1, 3) }},
		{"child runs three times although the cut came before it was sent", "duplicates", func(e *example) {
			e.b.parent = e.a
			e.publish(e.a)
			e.fault(cutConnection)
			for _, j := range []*job{e.a, e.a, e.b, e.b, e.b} {
				e.run(j, 1, 1, "ok")
			}
		}},
		{"retry is redelivered, and the first attempt sends it again", "", func(e *example) { e.repeatRetry(1, 2) }},
		{"retry runs three times although the first attempt ran once", "duplicates", func(e *example) { e.repeatRetry(0, 2) }},
		{"runs twice before a cut", "duplicates", func(e *example) { e.succeed(e.a); e.run(e.a, 1, 2, "ok"); e.fault(cutConnection) }},
		{"published after a cut, runs twice", "duplicates", func(e *example) { e.fault(cutConnection); e.succeed(e.a); e.run(e.a, 1, 2, "ok") }},
		{"runs twice after a reload", "duplicates", func(e *example) { e.succeed(e.a); e.fault("reload"); e.run(e.a, 1, 2, "ok") }},
		{"last job of a killed worker runs twice", "", func(e *example) {
			e.succeed(e.a, e.b)
			e.add(event{Kind: evKillWorker, PID: 1})
			e.run(e.b, 1, 2, "ok")
		}},
		{"earlier job of a killed worker runs twice", "duplicates", func(e *example) {
			e.succeed(e.a, e.b)
			e.add(event{Kind: evKillWorker, PID: 1})
			e.run(e.a, 1, 2, "ok")
		}},
		{"the runtime kills a healthy worker", "duplicates", func(e *example) { e.publish(e.a); e.start(e.a, 1, 1); e.run(e.a, 1, 2, "ok") }},
		{"snooze", "", func(e *example) { e.publish(e.a); e.run(e.a, 1, 1, "snooze"); e.run(e.a, 1, 1, "ok") }},
		{"done and not acked", "duplicates", func(e *example) { e.succeed(e.a); e.left = []string{"a"} }},
		{"two dead letters", "duplicates", func(e *example) {
			e.a.deadReason = "cancelled"
			e.publish(e.a)
			e.deadLetter(e.a, "cancelled")
			e.deadLetter(e.a, "cancelled")
		}},
		{"crashes too many workers", "duplicates", func(e *example) {
			e.a.deadReason = "worker_lost"
			e.publish(e.a)
			for pid := range maxLost + 1 {
				e.run(e.a, 1, pid, "crash")
			}
			e.deadLetter(e.a, "worker_lost")
		}},

		{"retry", "", func(e *example) {
			e.a.Plan = []string{"fail", "ok"}
			e.publish(e.a)
			e.run(e.a, 1, 1, "fail")
			e.run(e.a, 2, 1, "ok")
		}},
		{"a worker kill costs an attempt", "attempts", func(e *example) {
			e.publish(e.a)
			e.start(e.a, 1, 1)
			e.add(event{Kind: evKillWorker, PID: 1})
			e.run(e.a, 2, 2, "ok")
		}},
		{"skips an attempt", "attempts", func(e *example) { e.a.Plan = []string{"fail", "ok"}; e.publish(e.a); e.run(e.a, 2, 1, "ok") }},
		{"dead letter too early", "attempts", func(e *example) {
			e.a.Plan, e.a.deadReason = []string{"fail", "fail"}, "max_attempts"
			e.publish(e.a)
			e.run(e.a, 1, 1, "fail")
			e.deadLetter(e.a, "max_attempts")
		}},
		{"times out early", "attempts", func(e *example) {
			e.timeout = softTimeout
			e.publish(e.a)
			e.run(e.a, 1, 1, "interrupted")
			e.run(e.a, 2, 1, "ok")
		}},
		{"times out on a slow machine", "", func(e *example) {
			e.timeout = softTimeout
			e.publish(e.a)
			e.start(e.a, 1, 1)
			e.wait(softTimeout)
			e.end(e.a, 1, 1, "interrupted")
			e.run(e.a, 2, 1, "ok")
		}},

		{"reply", "", func(e *example) { e.succeed(e.a); e.reply(e.a, "done", "a") }},
		{"no reply", "replies", func(e *example) { e.a.call = true; e.succeed(e.a); e.fault(killInstance) }},
		{"two replies", "replies", func(e *example) { e.succeed(e.a); e.reply(e.a, "done", "a"); e.reply(e.a, "done", "a") }},
		{"another job's result", "replies", func(e *example) { e.succeed(e.a); e.reply(e.a, "done", "b") }},
		{"wrong state", "replies", func(e *example) { e.succeed(e.a); e.reply(e.a, "failed", "") }},
		{"reply from the first step of a chain", "replies", func(e *example) {
			e.a.next, e.b.parent = e.b, e.a
			e.succeed(e.a)
			e.add(event{Kind: evStart, Key: "b", Attempt: 1, Input: "a"}, event{Kind: evEnd, Key: "b", Attempt: 1, Result: "ok"})
			e.reply(e.a, "done", "a")
		}},

		{"truncated body", "payload", func(e *example) { e.a.Body = 10; e.succeed(e.a) }},
		{"missing header", "payload", func(e *example) { e.a.header = 10; e.succeed(e.a) }},
		{"only the oversized header is removed", "", func(e *example) { e.a.header = 100 << 10; e.succeed(e.a) }},
		{"a short header is removed with it", "payload", func(e *example) { e.a.header, e.a.tenant = 100<<10, "x"; e.succeed(e.a) }},
		{"step without its input", "payload", func(e *example) { e.a.next, e.b.parent = e.b, e.a; e.succeed(e.a); e.run(e.b, 1, 1, "ok") }},

		{"starts although cancelled", "start", func(e *example) { e.a.neverRuns = true; e.succeed(e.a) }},
		{"starts after it expired", "start", func(e *example) {
			e.a.expires = time.Second
			e.publish(e.a)
			e.wait(6 * time.Second)
			e.run(e.a, 1, 1, "ok")
		}},
		{"starts before its delay", "start", func(e *example) { e.b.parent, e.b.Delay = e.a, 200; e.succeed(e.a); e.run(e.b, 1, 1, "ok") }},
		{"starts before its parent ends", "start", func(e *example) { e.b.parent = e.a; e.run(e.b, 1, 1, "ok"); e.succeed(e.a) }},

		{"two workers, two jobs", "", func(e *example) { e.overlap(1, 2) }},
		{"two jobs in one process", "concurrency", func(e *example) { e.overlap(1, 1) }},
		{"two workers, three jobs", "concurrency", func(e *example) { e.overlap(1, 2, 3) }},
		{"three jobs after scaling up", "", func(e *example) { e.add(event{Kind: evWorkers, Workers: 3}); e.overlap(1, 2, 3) }},
		{"above the running limit", "concurrency", func(e *example) { e.throttle.running = 1; e.overlap(1, 2) }},

		{"above the rate", "rate", func(e *example) { e.throttle = throttle{rate: 1, burst: 1}; e.succeed(e.a, e.b, e.c, e.job("d")) }},
		{"within the rate", "", func(e *example) { e.throttle = throttle{rate: 1, burst: 4}; e.succeed(e.a, e.b, e.c, e.job("d")) }},

		{"starts during a pause", "pause", func(e *example) { e.add(event{Kind: evPaused}); e.succeed(e.a) }},
		{"starts after the resume", "", func(e *example) {
			e.add(event{Kind: evPaused})
			e.publish(e.a)
			e.add(event{Kind: evResume})
			e.run(e.a, 1, 1, "ok")
		}},

		{"waits next to an idle worker", "idle", (*example).waitBehind},
		{"waits for the only worker", "", func(e *example) { e.workers = 1; e.waitBehind() }},
		{"waits on a busy machine", "", func(e *example) { e.waitBehind(); e.load = loadHistory{{e.clock, 5}} }},
		{"waits during a pause", "", func(e *example) {
			e.publish(e.a)
			e.add(event{Kind: evBegin, Name: "pause"})
			e.wait(time.Minute)
			e.add(event{Kind: evDone, Name: "pause"})
			e.run(e.a, 1, 1, "ok")
		}},
		{"nothing to do", "", func(e *example) { e.succeed(e.a); e.wait(time.Minute); e.succeed(e.b) }},
	})
}

// planted is a handwritten record, and the rule that it violates.
type planted struct {
	name, rule string // the rule is empty if the record is correct
	write      func(e *example)
}

func checkPlanted(t *testing.T, cases []planted) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			e := newExample()
			c.write(e)
			e.add(event{Kind: evFinish})
			violations := check(&e.scenario, &e.record)
			var got, want []string
			for _, v := range violations {
				got = append(got, v.rule)
			}
			if c.rule != "" {
				want = []string{c.rule}
			}
			if !slices.Equal(got, want) {
				t.Errorf("got the violations %q, want one of each rule in %q", violations, want)
			}
		})
	}
}

func TestElapsedTime(t *testing.T) {
	load := loadHistory{{1e6, 1}, {3e6, 4}, {4e6, 2}}
	for _, c := range []struct {
		from, to micros
		want     time.Duration
	}{
		{0, 1e6, time.Second},
		{2e6, 3e6, time.Second / 4},
		{0, 5e6, 3 * time.Second},
		{5e6, 1e6, 0},
	} {
		if got := load.elapsed(c.from, c.to); got != c.want {
			t.Errorf("from %d to %d: got %v, want %v", c.from, c.to, got, c.want)
		}
	}
}

func TestSeedDeterminesScenario(t *testing.T) {
	for seed := range uint64(20) {
		a, b := generate(seed), generate(seed)
		if diff := cmp.Diff(a.String()+string(marshal(a.batches)), b.String()+string(marshal(b.batches))); diff != "" {
			t.Errorf("seed %d gave two scenarios:\n%s", seed, diff)
		}
	}
}
