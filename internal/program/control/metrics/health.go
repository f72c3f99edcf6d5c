package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/supervisor"
)

// healthFamilies say whether work is getting done.
type healthFamilies struct {
	messages, waiting, deferred, retries, dead, waits *family
	condition, warning                                *family
}

func (f *families) ofHealth() {
	h := &f.health
	h.messages = f.gauge("queue_messages", "Messages ready in the pool's queue on the broker; the same on every instance.", "pool")
	h.deferred = f.gauge("tasks_deferred", "Jobs that this instance has deferred for a limit or fair queuing, and that are not yet back in the queue. One instance adds those that wait in the job store.", "pool")
	h.waiting = f.gauge("tasks_waiting", "The backlog: magne_queue_messages plus magne_tasks_queued plus magne_tasks_deferred.", "pool")
	h.waits = f.add("histogram", prometheus.UntypedValue, "queue_wait_seconds", "How long jobs waited from being sent or due until they started; up to 1 s too low.", "pool")
	h.retries = f.gauge("retries_waiting", "Retries that are not yet due. With job records, one instance reports those of all instances.", "pool")
	f.pool(prometheus.GaugeValue, "tasks_scheduled", "Jobs and retries of Celery or Dramatiq that are due within 5 minutes and wait in this instance.",
		func(s *actors.PoolStats) float64 { return float64(s.Scheduled) })
	h.dead = f.gauge("dead_letters", "Messages in the pool's dead-letter queue; the same on every instance.", "pool")
	f.pool(prometheus.CounterValue, "attempts_failed_total", "Attempts that ended with an error, a timeout or a crash.",
		func(s *actors.PoolStats) float64 { return float64(s.Outcomes.Failed) })
	f.pool(prometheus.CounterValue, "worker_crashes_total", "Panics in jobs, and workers or their processes that ended unexpectedly.",
		func(s *actors.PoolStats) float64 { return float64(s.Outcomes.Crashes) })
	h.condition = f.gauge("pool_condition", "1 for the pool's present condition, 0 for the others.", "pool", "condition")
	h.warning = f.gauge("warning", "1 while status shows this warning.", "kind", "name")
}

// collectHealth emits what the health check has found. Without one, as in a Go program that embeds
// the runtime, it emits what the pools and the tree know by themselves.
func (c *Collector) collectHealth(e emitter) {
	var work control.Work
	if c.src.Work != nil {
		work = c.src.Work()
	} else {
		work = c.workWithoutHealthCheck()
	}
	warned := map[[2]string]bool{} // the warnings about the tasks of a pool share one series
	for _, w := range work.Warnings {
		warned[[2]string{w.Kind, w.Name}] = true
	}
	for labels := range warned {
		e.emit(c.fams.health.warning, 1, labels[:]...)
	}
	recorded := c.recordCounts()
	for _, p := range work.Pools {
		if r := recorded[p.Pool]; r != nil {
			p.Retrying = r.OtherRetries
			if r.Exported {
				p.Retrying += r.Retries
				p.Deferred += control.Backlog(r.Backlog).Total()
			}
		}
		c.fams.health.collect(e, &p)
	}
}

// recordCounts returns the counts from the job store by pool. They are nil for a pool without records.
func (c *Collector) recordCounts() map[string]*actors.RecordCounts {
	counts := map[string]*actors.RecordCounts{}
	if c.src.Stats != nil {
		for _, s := range c.src.Stats() {
			counts[s.Pool] = s.Records
		}
	}
	return counts
}

func (c *Collector) workWithoutHealthCheck() (work control.Work) {
	if c.src.Tree != nil {
		work.Warnings = supervisor.Warnings(c.src.Tree())
	}
	if c.src.Stats != nil {
		for _, s := range c.src.Stats() {
			work.Pools = append(work.Pools, control.PoolWork{Pool: s.Pool, Deferred: s.Deferred, Retrying: s.Retrying})
		}
	}
	return work
}

// collect emits the health metrics of one pool. It omits a count that the broker has not reported,
// because 0 would hide a backlog.
func (h *healthFamilies) collect(e emitter, p *control.PoolWork) {
	e.emit(h.deferred, float64(p.Deferred), p.Pool)
	e.emit(h.retries, float64(p.Retrying), p.Pool)
	if p.Messages != nil {
		e.emit(h.messages, float64(*p.Messages), p.Pool)
		e.emit(h.waiting, float64(p.Waiting()+p.Deferred), p.Pool)
	}
	if p.DeadLetters != nil {
		e.emit(h.dead, float64(*p.DeadLetters), p.Pool)
	}
	if p.Condition == "" {
		return
	}
	for _, condition := range control.Conditions() {
		e.emit(h.condition, boolValue(p.Condition == condition), p.Pool, string(condition))
	}
}
