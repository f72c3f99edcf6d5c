package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// storeFamilies are the metrics that are emitted only if the instance has a job store.
type storeFamilies struct{ up, writes, suspended, overdue, failingSchedules *family }

func (f *families) ofStore() {
	f.store = storeFamilies{
		up:     f.gauge("store_up", "1 while the job store can be written."),
		writes: f.add("histogram", prometheus.UntypedValue, "store_write_seconds", "How long claims and outcomes have waited until the job store had committed them."),

		suspended: f.gauge("jobs_suspended", "Jobs with steps that sleep, wait for a signal or gather; the same on every instance.", "queue", "waits_for"),
		overdue:   f.gauge("jobs_overdue_seconds", "How long the queue's oldest suspended job has been due without returning to it.", "queue"),

		failingSchedules: f.gauge("stored_schedules_failing", "Schedules in the job store that cannot send their jobs; the same on every instance."),
	}
}

func (f *storeFamilies) collect(e emitter, s *jobstore.Store, failingSchedules func() int) {
	if s == nil {
		return
	}
	e.emit(f.up, boolValue(s.Outage() == nil && s.ID() != ""))
	for queue, n := range s.Suspended() {
		e.emit(f.suspended, float64(n.Sleep), queue, "sleep")
		e.emit(f.suspended, float64(n.Signal), queue, "signal")
		e.emit(f.suspended, float64(n.Gather), queue, "gather")
		e.emit(f.overdue, n.Overdue.Seconds(), queue)
	}
	if failingSchedules != nil {
		e.emit(f.failingSchedules, float64(failingSchedules()))
	}
	l := s.Latency()
	e <- prometheus.MustNewConstHistogram(f.writes.desc, l.Count, l.Sum.Seconds(), l.Buckets)
}
