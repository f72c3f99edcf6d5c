package combination

import (
	"fmt"
	"slices"
	"time"
)

// feature is something that a scenario may have.
type feature struct {
	name     string
	percent  int      // of the seeds that have it, among those that needs and excludes allow
	needs    string   // an earlier feature that the scenario must have
	excludes []string // earlier features that it must not have
	apply    func(g *generator)
}

// The features that other code refers to.
const (
	rabbitMQ      = "RabbitMQ"
	brokerInside  = "broker inside the instance"
	celery        = "Celery"
	node          = "Node.js"
	python        = "Python"
	asyncPython   = "async Python"
	timeouts      = "timeouts"
	viaOutbox     = "outbox"
	faults        = "faults"
	cutConnection = "connection cut"
	killInstance  = "kill -9"
	jobStore      = "job store"
	postgres      = "store in PostgreSQL"
	outage        = "database outage"
)

// features lists all features in the order in which they are chosen.
func features() []feature {
	return slices.Concat(setupFeatures(), poolFeatures(), jobFeatures(), databaseFeatures(), loadFeatures(), operatorFeatures(), faultFeatures(), brokerFaults())
}

func setupFeatures() []feature {
	return []feature{
		{name: rabbitMQ, percent: 45},
		{name: "three instances", percent: 35, apply: func(g *generator) { g.instances = 3 }},
		{name: "one instance", percent: 100, excludes: []string{"three instances"}},
		{name: brokerInside, percent: 30, needs: "one instance", excludes: []string{rabbitMQ}},
		{name: "broker process", percent: 100, excludes: []string{rabbitMQ, brokerInside}},
		{name: celery, percent: 20},
		{name: node, percent: 25, excludes: []string{celery}},
		{name: python, percent: 100, excludes: []string{celery, node}},
		{name: asyncPython, percent: 25, needs: python},
		{name: jobStore, percent: 40, excludes: []string{celery}, apply: func(g *generator) { g.set("store: true") }},
		{name: "no store", percent: 100, excludes: []string{jobStore}},
		{name: postgres, percent: 50, needs: jobStore},
		{name: "store in SQLite", percent: 100, needs: jobStore, excludes: []string{postgres}},
	}
}

func poolFeatures() []feature {
	return []feature{
		{name: "one worker", percent: 15, apply: func(g *generator) { g.workers = 1 }},
		{name: "concurrency in Python", percent: 70, needs: asyncPython, apply: func(g *generator) { g.concurrency = 3 }},
		{name: "concurrency in Node.js", percent: 70, needs: node, apply: func(g *generator) { g.concurrency = 4 }},
		{name: "pipeline", percent: 25, apply: func(g *generator) {
			g.pipeline = g.concurrency * pick(g, 2, 4)
			g.set("pipeline: %d", g.pipeline)
		}},
		{name: "priorities", percent: 35, apply: func(g *generator) {
			g.set("priorities: 5")
			g.some(50, func(j *job) { j.priority = g.IntN(6) })
		}},
		{name: celeryOnQuorum, percent: 60, needs: celery, excludes: []string{"priorities"}, apply: func(g *generator) {
			g.set("queue_arguments: {x-queue-type: quorum}")
		}},
		{name: "fair", percent: 35, apply: func(g *generator) {
			if g.has(celery) || g.IntN(2) == 0 {
				g.set(`fair: {by: "header:tenant"}`)
			} else {
				g.set(`fair: {by: "kwarg:tenant"}`)
			}
			g.some(100, func(j *job) { j.tenant = pick(g, "a", "a", "a", "a", "b", "c") })
		}},
		{name: "rate limit", percent: 20, apply: func(g *generator) { g.throttle.rate, g.throttle.burst = pick(g, 100, 200), pick(g, 10, 30) }},
		{name: "running limit", percent: 20, apply: func(g *generator) { g.throttle.running = pick(g, 2, 3, 5) }},
		{name: "running limit per tenant", percent: 50, needs: "running limit", excludes: []string{"fair"}, apply: func(g *generator) {
			g.throttle.perTenant = true
			g.some(100, func(j *job) { j.tenant = pick(g, "a", "b", "c") })
		}},
		{name: timeouts, percent: 25, apply: func(g *generator) {
			g.timeout = softTimeout
			g.set("timeout: {soft: %v, hard: %v, kill_after: 500ms}", softTimeout, softTimeout+time.Second)
		}},
		{name: "recycling", percent: 30, apply: func(g *generator) {
			g.set("recycle: {max_tasks: %d, strict: %t}", pick(g, 40, 150), pick(g, true, false))
		}},
	}
}

func jobFeatures() []feature {
	return []feature{
		{name: "calls", percent: 60, excludes: []string{celery}, apply: func(g *generator) {
			g.some(pick(g, 30, 100), func(j *job) { j.call = true })
		}},
		{name: "retries", percent: 60, apply: func(g *generator) {
			g.mix(12, func(j *job) { j.Plan = pick(g, []string{"fail", "ok"}, []string{"fail", "fail", "ok"}) })
		}},
		{name: "failing jobs", percent: 50, apply: func(g *generator) {
			g.mix(4, func(j *job) { j.Plan, j.deadReason = []string{"fail", "fail", "fail"}, "max_attempts" })
			g.mix(4, discard)
		}},
		{name: "snoozes", percent: 30, excludes: []string{celery}, apply: func(g *generator) {
			g.mix(6, func(j *job) { j.Plan = []string{"snooze-once"} })
		}},
		{name: "chains", percent: 50, apply: func(g *generator) { g.mix(8, g.chain) }},
		{name: "child jobs", percent: 50, apply: func(g *generator) { g.mix(8, g.children) }},
		{name: "jobs that send themselves", percent: 30, excludes: []string{celery, jobStore}, apply: func(g *generator) { g.mix(1, g.rounds) }},
		{name: "expiry", percent: 40, apply: func(g *generator) {
			g.mix(4, func(j *job) { j.expires, j.neverRuns = -time.Second, true })
			g.mix(8, func(j *job) { j.expires = pick(g, 50*time.Millisecond, 300*time.Millisecond, time.Hour) })
		}},
		{name: "soft timeout", percent: 80, needs: timeouts, apply: func(g *generator) {
			g.mix(1, func(j *job) { j.Plan = []string{"hang", "ok"} })
			g.mix(1, func(j *job) { j.Plan, j.deadReason = []string{"fail", "fail", "hang"}, "timeout" })
		}},
		{name: "hard timeout", percent: 60, needs: timeouts, excludes: []string{celery}, apply: func(g *generator) {
			g.mix(1, func(j *job) { j.Plan = []string{"ignore-cancel", "ok"} })
		}},
		{name: "large bodies", percent: 50, apply: func(g *generator) {
			g.some(20, func(j *job) { j.Body = max(j.Body, pick(g, 100, 2800, 4000, 5000)) })
			g.mix(8, func(j *job) { j.Body = pick(g, 60<<10, 100<<10, 1<<20-1000) })
		}},
		{name: "large headers", percent: 50, apply: func(g *generator) {
			g.some(20, func(j *job) { j.header = max(j.header, pick(g, 100, 1400, 4500)) })
			g.mix(6, func(j *job) { j.header, j.Body = pick(g, 20<<10, 60<<10), 60<<10 }) // gives every language a large body in the short run
		}},
		{name: "largest headers", percent: 40, needs: "large headers", apply: func(g *generator) {
			g.mix(4, func(j *job) { j.header = pick(g, 70<<10, 120<<10) })
		}},
		{name: "compressed bodies", percent: 30, excludes: []string{celery}, apply: func(g *generator) {
			g.some(5, func(j *job) { j.gzip, j.Body = true, max(j.Body, 60<<10) })
		}},
		{name: viaOutbox, percent: 40, excludes: []string{celery}, apply: (*generator).useOutbox}, // after the features that it must see on a job
		{name: "events", percent: 40, excludes: []string{celery}, apply: (*generator).useEvents},
	}
}

// databaseFeatures use the job store and the outbox.
func databaseFeatures() []feature {
	return []feature{
		{name: "outbox in SQLite", percent: 100, needs: viaOutbox, excludes: []string{postgres}},
		{name: "outbox in PostgreSQL", percent: 100, needs: viaOutbox, excludes: []string{"outbox in SQLite"}},
		{name: "unique", percent: 60, needs: jobStore, apply: func(g *generator) {
			g.set(`unique: {run: "header:unique"}`)
			g.mix(6, func(j *job) { j.unique = pick(g, "a", "b"); g.sometimesFail(j) })
			first, late := g.plain(2, 150), g.job(0, "ok")
			first[0].unique, first[1].unique, late.unique, late.age = "c", "c", "c", time.Minute
			g.step(func(d *driver) {
				d.publish(first...)
				d.waitFor(func() bool { return slices.ContainsFunc(first, d.ended) || d.hasRecords(first) })
				d.publish(late)
			})
		}},
		{name: "the same id again", percent: 60, needs: jobStore, apply: func(g *generator) {
			jobs := g.plain(10, 0)
			g.step(func(d *driver) { d.publishTwice(jobs) })
		}},
		{name: "cancel through the store", percent: 40, needs: jobStore, excludes: []string{timeouts}, apply: func(g *generator) {
			j := g.cancelled()
			g.step(func(d *driver) { d.cancelInStore(j) })
		}},
		{
			name: "undone early claims", percent: 75, needs: jobStore, excludes: []string{"one worker", "fair", "rate limit", "running limit"},
			apply: func(g *generator) { g.step((*driver).undoEarlyClaims) },
		},
		{name: outage, percent: 50, needs: jobStore, apply: func(g *generator) {
			running, during := g.job(100, "ok"), g.plain(10, 0)
			g.step(func(d *driver) { d.interruptDatabase(running, during, false) })
		}},
	}
}

// loadFeatures are sequences of jobs that make a pool change how much it prefetches.
func loadFeatures() []feature {
	return []feature{
		{name: "slow jobs after a burst", percent: 35, apply: func(g *generator) {
			jobs := slices.Concat(g.burst(), g.plain(2*g.workers, 400), g.plain(100, 0))
			g.step(func(d *driver) { d.publish(jobs...) })
		}},
		{name: waitingGoTasks, percent: 25, apply: func(g *generator) { g.step((*driver).callGoTasks) }},
		{name: "a burst after slow jobs", percent: 25, apply: func(g *generator) {
			jobs := slices.Concat(g.plain(2*g.workers, 700), g.burst())
			g.step(func(d *driver) { d.publish(jobs...) })
		}},
		{name: "a blocked worker", percent: 70, excludes: []string{"one worker", "pipeline", timeouts}, apply: func(g *generator) {
			before, blocker, after := g.burst(), g.job(0, "wait"), g.plain(150, 0)
			g.step(func(d *driver) { d.blockWorker(before, blocker, after) })
		}},
		{name: "a suspended instance", percent: 100, needs: node, excludes: []string{"concurrency in Node.js"}, apply: func(g *generator) {
			jobs := g.burst()
			g.step(func(d *driver) { d.suspendDuring(jobs) })
		}},
		{name: "a long job in a pipeline", percent: 50, needs: "pipeline", excludes: []string{timeouts}, apply: func(g *generator) {
			// It runs for longer than the 5 s after which a worker that does not read counts as hung.
			jobs := append(g.plain(1, 6000), g.plain(4*g.pipeline, 0)...)
			for i, j := range jobs[1:] {
				j.Body, j.expires = i%2*(100<<10), time.Duration(1-i%2)*time.Second
			}
			g.step(func(d *driver) { d.publish(jobs...) })
		}},
	}
}

func operatorFeatures() []feature {
	return []feature{
		{name: "reload that replaces processes", percent: 25, apply: func(g *generator) {
			g.step(func(d *driver) { d.reload(func(c *settings) { c.release++ }) })
		}},
		{name: "reload that restarts the pool", percent: 25, apply: func(g *generator) {
			g.step(func(d *driver) { d.reload(func(c *settings) { c.maxSnoozes++ }) })
		}},
		{name: "reload to Node.js", percent: 15, needs: python, apply: func(g *generator) {
			g.step(func(d *driver) { d.reload(func(c *settings) { c.language = node }) })
		}},
		{name: "worker restart", percent: 25, apply: func(g *generator) { g.step((*driver).restartWorkers) }},
		{name: "worker restart to async", percent: 40, needs: python, excludes: []string{asyncPython}, apply: func(g *generator) {
			jobs := slices.Concat(g.burst(), g.plain(2*g.workers, 700), g.plain(100, 0))
			g.step(func(d *driver) {
				d.createFile("async")
				d.restartWorkers()
				d.publish(jobs...)
			})
		}},
		{name: "scale", percent: 35, apply: func(g *generator) {
			for _, n := range []int{g.workers + 2, g.workers} {
				g.step(func(d *driver) { d.scale(n) })
			}
		}},
		{name: "pause", percent: 40, apply: func(g *generator) {
			jobs := g.plain(30, 5)
			g.step(func(d *driver) { d.whilePaused(func() { d.publish(jobs...) }) })
		}},
		{name: "repeated pauses", percent: 15, excludes: []string{"one worker", timeouts}, apply: func(g *generator) {
			blockers, jobs := g.plain(g.slots(), 0), g.plain(20, 0)
			for _, j := range blockers {
				j.Plan = []string{"wait"}
			}
			g.step(func(d *driver) { d.pauseRepeatedly(blockers, jobs) })
		}},
		{name: "cancel a running job", percent: 30, apply: func(g *generator) {
			j := g.cancelled()
			g.step(func(d *driver) { d.cancelRunning(j) })
		}},
		{name: "cancel --all", percent: 25, apply: func(g *generator) {
			ahead, waiting, unsent := g.plain(g.slots(), 300), g.cancelled(), g.cancelled()
			g.fleet, unsent.neverRuns = true, true
			g.step(func(d *driver) { d.cancelEverywhere(ahead, waiting, unsent) })
		}},
		{name: "read-only commands", percent: 25, apply: func(g *generator) {
			dead, jobs := g.job(0), g.plain(10, 0)
			discard(dead)
			g.step(func(d *driver) { d.inspect(dead, jobs) })
		}},
		{name: "graceful restart", percent: 25, excludes: []string{brokerInside}, apply: func(g *generator) {
			i := g.IntN(g.instances)
			g.step(func(d *driver) { d.restartInstance(i) })
		}},
	}
}

// faultFeatures are in only half of the scenarios. In the others no duplicate is allowed.
func faultFeatures() []feature {
	repeat := func(fault func(d *driver, instance int)) func(g *generator) {
		return func(g *generator) {
			for range 1 + g.IntN(2) {
				i := g.IntN(g.instances)
				g.step(func(d *driver) { fault(d, i) })
			}
		}
	}
	return []feature{
		{name: faults, percent: 50},
		{name: "no faults", percent: 100, excludes: []string{faults}},
		{name: "worker kill", percent: 60, needs: faults, apply: repeat((*driver).killWorker)},
		{name: "jobs that crash their worker", percent: 50, needs: faults, apply: func(g *generator) {
			g.mix(2, func(j *job) { j.Plan = []string{"crash-once"} })
			g.mix(1, func(j *job) { j.Plan, j.deadReason = []string{"crash"}, "worker_lost" })
		}},
		// docs/reference/idempotency.md: after a lost connection, an identical message can be taken for a redelivery.
		{name: cutConnection, percent: 70, needs: faults, excludes: []string{brokerInside, "jobs that send themselves"}, apply: repeat((*driver).cutConnection)},
		{name: killInstance, percent: 50, needs: faults, excludes: []string{brokerInside}, apply: repeat((*driver).killInstance)},
		{name: "kill -9 during a database outage", percent: 40, needs: faults, excludes: []string{brokerInside, "no store"}, apply: func(g *generator) {
			running, during := g.job(100, "ok"), g.plain(10, 0)
			g.step(func(d *driver) { d.interruptDatabase(running, during, true) })
		}},
		// With a throttle, each kill would stop the scenario for 25 s.
		{name: "a job that causes kill -9", percent: 30, needs: faults, excludes: []string{brokerInside, "rate limit", "running limit"}, apply: func(g *generator) {
			poison, neighbors := g.job(0, "wait"), g.plain(2*g.slots(), 200)
			poison.deadReason = "instance_lost"
			g.step(func(d *driver) { d.killWheneverStarted(poison, neighbors) })
		}},
	}
}

func discard(j *job) { j.Plan, j.deadReason = []string{"discard"}, "discarded" }

// cancelled returns a job that runs until it is cancelled.
func (g *generator) cancelled() *job {
	j := g.job(0, "wait")
	j.deadReason = "cancelled"
	return j
}

// sometimesFail makes one job in four fail once, and one in eight fail permanently.
func (g *generator) sometimesFail(j *job) {
	switch g.IntN(8) {
	case 0, 1:
		j.Plan = []string{"fail", "ok"}
	case 2:
		discard(j)
	}
}

func (g *generator) chain(first *job) {
	last := first
	for i := range 1 + g.IntN(4) {
		last.next = g.descendant(last, fmt.Sprintf("%s.%d", first.Key, i+2))
		last = last.next
		last.Body = pick(g, 0, 0, 5000)
		g.sometimesFail(last)
	}
}

func (g *generator) children(parent *job) {
	g.sometimesFail(parent)
	for i := range 1 + g.IntN(3) {
		child := g.descendant(parent, fmt.Sprintf("%s/%d", parent.Key, i+1))
		child.Body, child.Delay = pick(g, 0, 0, 5000, 200<<10), pick(g, 0, 0, 0, 200)
		parent.Children = append(parent.Children, child)
		if parent.parent == nil && g.IntN(4) == 0 {
			g.children(child)
		}
	}
}

func (g *generator) rounds(first *job) {
	first.Rounds, first.Millis = 20, 0
	for i, last := 2, first; i <= first.Rounds; i++ {
		last = g.descendant(last, fmt.Sprintf("%s~%d", first.Key, i))
	}
}
