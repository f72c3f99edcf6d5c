package health

import (
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file reports the limited jobs that are neither in the queue nor in the pool's own counts.

// namedLimits is how many limits a sentence names.
const namedLimits = 3

// stored returns a sentence about the jobs that wait in the job store, with a leading space, or "".
func stored(b control.Backlog) string {
	limits := b.Limits()
	switch {
	case len(limits) == 0:
		return ""
	case b.Total() == 1:
		return " 1 job waits in the job store for " + control.LimitText(limits[0]) + "."
	case len(limits) == 1:
		return " " + display.Number(b.Total()) + " jobs wait in the job store for " + control.LimitText(limits[0]) + "."
	}
	var parts []string
	rest := b.Total()
	for _, name := range limits[:min(len(limits), namedLimits)] {
		parts = append(parts, display.Number(b[name])+" for "+control.LimitText(name))
		rest -= b[name]
	}
	if rest > 0 {
		parts = append(parts, display.Number(rest)+" for other limits")
	}
	return " " + display.Number(b.Total()) + " jobs wait in the job store: " + strings.Join(parts, ", ") + "."
}

// storedAndReady returns how many stored jobs count when the pool is judged to hang or to fall behind. Jobs that a
// limit holds back are meant to wait, so the whole backlog counts only while jobs from it wait for a worker.
func storedAndReady(s *actors.PoolStats, router *supervisor.Node) int64 {
	if s.Records == nil || router == nil || router.Queued == nil {
		return 0
	}
	all := control.Backlog(s.Records.Backlog).Total()
	leased := min(max(*router.Queued-s.Queued, 0), all) // only the node includes them
	throttled := s.Throttle != nil && s.Throttle.Waiting > 0
	if leased == 0 || throttled || s.Running+s.Abandoned < s.Workers {
		return leased
	}
	return all
}

// LongestDeferral is how long after a restart the delay queues can hold jobs that the previous process has deferred.
const LongestDeferral = 10 * time.Minute

// DefersOnBroker reports whether a pool's limited jobs wait in the delay queues, where only the process that has
// deferred them counts them.
func DefersOnBroker(s *actors.PoolStats) bool {
	if s.Records != nil {
		return false
	}
	if s.Reorders || s.Throttle == nil {
		return s.Reorders
	}
	// A throttle for the whole pool leaves its jobs in the queue. A framework's rate limits show no number here.
	hasNumber := s.Throttle.Rate > 0 || s.Throttle.Running > 0
	return s.Throttle.Per != "" || !hasNumber
}

// noteUncounted returns how many messages in the delay queues may be jobs that were deferred before a restart. Once
// the pool's counts have explained all messages, no such job is left.
func (h *history) noteUncounted(s *actors.PoolStats, a *Answer) int64 {
	q, known := a.queue(Delayed)
	if !known || !DefersOnBroker(s) || h.delaysExplained {
		return 0
	}
	n := int64(q.Ready) - s.Deferred - (s.Retrying - s.RetryingHere)
	h.delaysExplained = n <= 0
	return max(n, 0)
}

func uncounted(w *control.PoolWork) string {
	return "Its queue is empty, but the delay queues hold " + display.Quantity(w.OtherDelayed, "message") +
		". `magne-actors delayed list --queue " + w.Queue + "` shows whether jobs of this pool are among them."
}
