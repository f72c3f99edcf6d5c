package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/control"
)

const (
	failingMinutes = 10
	leastFailed    = 3 // one bad message in a quiet pool is no failing pool
	behindMinutes  = 15
	// stride is the minutes over which a queue must have grown: one that falls behind
	// still has minutes in which it shrinks.
	stride = 5
)

// figures are those of a pool, without its condition.
func figures(p *Pool, s *actors.PoolStats, h *history) control.PoolWork {
	return control.PoolWork{
		Pool: s.Pool, Queue: s.Queue, DeadQueue: s.DeadQueue, Nodes: []string{s.Pool},
		Messages: p.Messages, Queued: s.Queued, Running: s.Running, Workers: s.Workers, Size: s.Size, Throttle: s.Throttle,
		Deferred: s.Deferred, DeferredUntil: s.DeferredUntil,
		PerMinute: h.perMinute(), Usual: h.usual(s), LastFinished: h.finished, Hour: slices.Clone(h.hour),
	}
}

// condition puts the state of a pool in the words of those who wait for its tasks. A pool
// that is not ready is stuck or stopped, so that a probe and a person never disagree.
func condition(p *Pool, s *actors.PoolStats, w *control.PoolWork, v view) (control.Condition, control.Stage, string) {
	switch {
	case p.State == Parked:
		return control.Stopped, control.AtWorkers, "Its workers ended too often. Somebody must start it."
	case p.State == Draining:
		return control.Stopped, control.AtQueue, "The instance stops. What runs may finish."
	case p.State == Suspended:
		return control.Paused, control.AtQueue, "By an operator, since " + Clock(s.Liveness.Since, v.now) + "."
	case v.offline:
		return control.Stuck, control.AtBroker, "The broker does not answer."
	case !p.Ready && s.Workers == 0 && s.Size > 0 && p.State != Failed:
		return control.Stuck, control.AtWorkers, "None of its workers is up."
	case p.State == Hung:
		return control.Stuck, control.AtTasks, "Nothing has finished for " + Span(v.hung) + "."
	case p.State == Unconfirmed:
		return control.Stuck, control.AtBroker, "It " + p.Text + "."
	case !p.Ready:
		return control.Stuck, control.AtQueue, "It " + p.Text + "."
	case s.AloneIn != "":
		return control.Busy, "", "No other task starts while a message of the pool " + s.AloneIn + " runs alone: it is suspected of ending the instance."
	}
	return flow(w, v.now)
}

// flow is the condition of a pool that nothing stops.
func flow(w *control.PoolWork, now time.Time) (control.Condition, control.Stage, string) {
	if share, since := failing(w.Hour); share != "" {
		return control.Failing, control.AtTasks, share + " of its tasks have failed since " + Clock(since, now) + "."
	}
	if attempts, since := fruitless(w.Hour); attempts >= leastFailed && now.Sub(since) >= time.Minute && w.Waiting()+w.Running > 0 {
		return control.Failing, control.AtTasks, "None of " + Count(attempts, "attempt") + " since " + Clock(since, now) + " has succeeded."
	}
	switch grown := growth(w.Hour); {
	case grown >= behindMinutes:
		return control.Behind, control.AtWorkers, "More comes than it finishes, for " + Span(time.Duration(grown)*time.Minute) + "."
	case w.Deferred > 0:
		return control.Busy, "", "Fair queuing has put off " + Count(w.Deferred, "task") + " of keys with a backlog. The last returns at " +
			w.DeferredUntil.In(now.Location()).Format(time.TimeOnly) + "."
	case w.Waiting() > 0:
		return control.Busy, "", busy(w)
	case w.Running > 0 || w.PerMinute > 0:
		return control.Works, "", "No task has to wait."
	case w.LastFinished.IsZero():
		return control.Idle, "", "Nothing to do."
	}
	return control.Idle, "", "Nothing to do. The last task finished at " + Clock(w.LastFinished, now) + "."
}

func busy(w *control.PoolWork) string {
	text := "All " + Count(w.Workers, "worker") + " have work."
	switch {
	case w.Throttle != nil && w.Throttle.Waiting > 0:
		text = "Tasks wait for the throttle " + w.Throttle.Name + "."
	case w.Running < w.Workers || w.Workers == 0:
		text = "Tasks wait for their turn."
	case w.Workers == 2:
		text = "Both workers have work."
	case w.Workers == 1:
		text = "Its worker has work."
	}
	if w.PerMinute == 0 || w.Throttle != nil && w.Throttle.Per != "" { // then it depends on the key
		return text
	}
	const year = 365 * 24 * 60 // minutes; keeps a Duration from overflowing
	wait := time.Duration(min(float64(w.Waiting())/w.PerMinute, year) * float64(time.Minute))
	return fmt.Sprintf("%s A new task starts in about %s.", text, Span(max(wait, time.Second)))
}

// failing says how many of the last minutes' tasks became dead letters, if it is half or more.
func failing(hour []control.Minute) (share string, since time.Time) {
	var finished, failed int64
	for _, m := range slices.Backward(hour[max(0, len(hour)-failingMinutes):]) {
		finished, failed = finished+m.Finished, failed+m.Failed
		if m.Failed > 0 {
			since = m.Start
		}
	}
	switch {
	case failed < leastFailed || 2*failed < finished:
		return "", since
	case failed == finished:
		return "All", since
	case 3*failed >= 2*finished:
		return "Most", since
	}
	return "Half", since
}

// fruitless counts the attempts of the last minutes in which no task has succeeded. Workers that
// hang until their timeout look so, long before the first dead letter.
func fruitless(hour []control.Minute) (attempts int64, since time.Time) {
	for _, m := range slices.Backward(hour[max(0, len(hour)-failingMinutes):]) {
		if m.Finished > m.Failed {
			break
		}
		if m.Retried > 0 {
			attempts, since = attempts+m.Retried, m.Start
		}
	}
	return attempts, since
}

// growth is for how many minutes the queue has grown. Less than a minute's work is no backlog.
func growth(hour []control.Minute) (minutes int) {
	last := len(hour) - 1
	if last < 1 || hour[last].Waiting <= hour[last-1].Finished {
		return 0
	}
	for i := last; i >= stride && hour[i].Waiting > hour[i-stride].Waiting; i -= stride {
		minutes += stride
	}
	return minutes
}

// AddCopy adds the work of the copy with that number to that of the copies before it. A pool
// that stands still in one copy is said to; otherwise the sums are judged.
func AddCopy(all *control.Work, number int, one control.Work, now time.Time) {
	all.Connected, all.Asked = cmp.Or(all.Connected, one.Connected), cmp.Or(all.Asked, one.Asked)
	for _, trouble := range one.Troubles {
		all.Troubles = append(all.Troubles, fmt.Sprintf("copy/%d: %s", number, trouble))
	}
	for _, p := range one.Pools {
		p.Nodes = []string{control.At(p.Pool, number)}
		if i := slices.IndexFunc(all.Pools, func(q control.PoolWork) bool { return q.Pool == p.Pool }); i >= 0 {
			addFigures(&all.Pools[i], &p)
			addCondition(&all.Pools[i], &p, now)
		} else {
			all.Pools = append(all.Pools, p)
		}
	}
}

func addCondition(sum, p *control.PoolWork, now time.Time) {
	const partly = " That is not so in all copies."
	still := func(c control.Condition) bool { return c.Rank() <= control.Stuck.Rank() || c == control.Paused }
	if !still(sum.Condition) && !still(p.Condition) {
		sum.Condition, sum.StopsAt, sum.Sentence = flow(sum, now)
		return
	}
	if sum.Condition == p.Condition {
		return
	}
	if p.Condition.Rank() < sum.Condition.Rank() {
		sum.Condition, sum.StopsAt, sum.Sentence = p.Condition, p.StopsAt, p.Sentence
	}
	sum.Sentence = strings.TrimSuffix(sum.Sentence, partly) + partly
}

// addFigures counts the queue once: all copies look at the same one.
func addFigures(sum, p *control.PoolWork) {
	sum.Nodes = append(sum.Nodes, p.Nodes...)
	sum.Messages, sum.Usual = cmp.Or(sum.Messages, p.Messages), max(sum.Usual, p.Usual)
	sum.Queued += p.Queued
	sum.Running += p.Running
	sum.Deferred += p.Deferred
	if p.DeferredUntil.After(sum.DeferredUntil) {
		sum.DeferredUntil = p.DeferredUntil
	}
	sum.Workers += p.Workers
	sum.Size += p.Size
	sum.PerMinute += p.PerMinute
	if sum.Throttle != nil && p.Throttle != nil {
		sum.Throttle.Waiting += p.Throttle.Waiting
	}
	if p.LastFinished.After(sum.LastFinished) {
		sum.LastFinished = p.LastFinished
	}
	for _, m := range p.Hour {
		i, there := slices.BinarySearchFunc(sum.Hour, m, func(a, b control.Minute) int { return a.Start.Compare(b.Start) })
		if !there {
			sum.Hour = slices.Insert(sum.Hour, i, control.Minute{Start: m.Start})
		}
		to := &sum.Hour[i]
		to.Finished, to.Failed, to.Retried = to.Finished+m.Finished, to.Failed+m.Failed, to.Retried+m.Retried
		to.Waiting = max(to.Waiting, m.Waiting)
	}
}
