package actors

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// This file republishes the jobs that a pool holds beyond its prefetch count once ETA jobs have
// become due, so that idle instances can run them. It does so only while the queue is empty and has other
// consumers. While the queue has jobs, no instance is idle and the jobs would lose their place. A requeue would
// count towards the queue's delivery limit, and could be taken for a crash.

const (
	// excessCheckEvery is how often a pool with too many jobs asks the broker about its queue.
	excessCheckEvery = 500 * time.Millisecond
	// excessRepeatAfter replaces it when republished jobs keep coming back, because the other instances
	// are busy too.
	excessRepeatAfter = 5 * time.Second
	// excessRefusedFor is how long a pool keeps its jobs after the broker has refused one.
	excessRefusedFor = 10 * time.Minute
)

// excessCheckDue tells the router to check whether it holds too many jobs.
type excessCheckDue struct{}

// queueChecked tells the router whether its queue is empty and has other consumers.
type queueChecked struct{ othersMayBeIdle bool }

// checkExcessIn schedules the next check, unless no job that has become due is left.
func (r *router) checkExcessIn(d time.Duration) {
	s := &r.eta
	s.checking = len(s.sizes) > r.ledger.count[awaitingETA]
	if s.checking {
		time.AfterFunc(d, func() { r.tell(&excessCheckDue{}) })
	}
}

// excess returns how many waiting jobs the pool may give to other instances now.
func (r *router) excess() int {
	p := r.pool
	_, blocked := p.status.blocked()
	switch {
	case !r.mayStartTasks(), r.republisher.isStopping(), p.Forward != "", hasLimits(&p.Queue):
		return 0
	case !blocked.IsZero(), time.Since(r.eta.refusedAt) < excessRefusedFor:
		return 0
	}
	held := r.ledger.count[waiting] + r.ledger.count[assigned]
	return min(max(held-p.prefetchCount(), 0), r.ledger.count[waiting])
}

// hasLimits reports whether q drops or refuses messages when too many wait, or when they wait too long.
func hasLimits(q *broker.Queue) bool {
	return q.Args["x-max-length"] != nil || q.Args["x-max-length-bytes"] != nil || q.Args["x-message-ttl"] != nil
}

// checkExcess asks the broker about the queue in the background, if the pool holds too many jobs.
func (r *router) checkExcess() {
	if r.excess() == 0 {
		r.checkExcessIn(excessCheckEvery)
		return
	}
	goSafe(func() { r.tell(&queueChecked{r.pool.othersMayBeIdle()}) }, func(error) { r.tell(&queueChecked{}) })
}

// othersMayBeIdle reports whether the pool's queue is empty and has other consumers. It blocks until the
// broker has replied, for at most queueCountWait.
func (p *pool) othersMayBeIdle() bool {
	session := p.status.session.Load()
	if session == nil {
		return false
	}
	counter, canCount := (*session).(queueCounter)
	if !canCount {
		return false
	}
	ctx, cancel := context.WithTimeout(p.generation.Load().ctx, queueCountWait)
	defer cancel()
	ready, consumers, err := counter.QueueCounts(ctx, p.Queue.Name)
	return err == nil && ready == 0 && consumers > 1
}

func (r *router) onQueueChecked(m *queueChecked) {
	if !m.othersMayBeIdle {
		r.checkExcessIn(excessCheckEvery)
		return
	}
	runs := r.lastToStart(r.excess())
	next := excessRepeatAfter
	if slices.ContainsFunc(runs, r.eta.excludes) {
		next = excessCheckEvery
	}
	for _, x := range runs {
		x.leave()
		x.disposition = new(turnDisposition(x, 0))
		x.disposition.excess = true
		r.conclude(x)
	}
	r.dispatch()
	r.checkExcessIn(next)
}

// lastToStart returns up to n waiting runs that would start last, in their order. It leaves out suspects,
// and messages whose copy would lack their headers.
func (r *router) lastToStart(n int) []*run {
	var runs []*run
	r.ledger.each(func(x *run) {
		suspect := x.poisonCheck != nil || x.groupSize > 0 || markOf(x.message) != 0
		if x.location == waiting && !suspect && x.message.Headers[broker.HeaderDropped] == nil {
			runs = append(runs, x)
		}
	})
	slices.SortFunc(runs, func(a, b *run) int {
		return cmp.Or(cmp.Compare(b.message.Priority, a.message.Priority), cmp.Compare(a.number, b.number))
	})
	return runs[max(len(runs)-n, 0):]
}

// onExcessRefused requeues a job whose copy the broker has refused, so that it does not wait for the
// broker to accept one.
func (r *router) onExcessRefused(x *run, err error) {
	if time.Since(r.eta.refusedAt) >= excessRefusedFor {
		r.pool.log.Warn("cannot republish due jobs for other instances, so they are requeued: check the queue's limits and the permission to write to amq.default",
			"queue", r.pool.Queue.Name, "err", err)
	}
	r.eta.refusedAt = time.Now()
	r.giveUp(x)
}

// queueCountWait limits the wait for the counts of a queue.
const queueCountWait = 8 * time.Second

// queueCounter is implemented by a session that can count the messages and consumers of a queue.
type queueCounter interface {
	QueueCounts(ctx context.Context, queue string) (ready, consumers int, err error)
}
