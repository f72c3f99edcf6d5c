package web

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/health"
)

// counts holds the lengths of the dead-letter and delay queues. Getting them reads no message. Delayed includes
// the pools' backlogs in the job store, and the jobs that wait in this instance.
type counts struct {
	Dead, Delayed int64
	queues        map[string]health.Queue // nil if the broker has not reported them
	coming        bool                    // a request is in progress, so the browser should refresh soon
}

// lengths fetches and caches queue lengths from the broker.
type lengths struct {
	prober *health.Prober
	dead   atomic.Pointer[[]string] // the dead-letter queues of the pools in the latest request
	last   atomic.Pointer[counts]
}

func newLengths(o health.ProberOptions) *lengths {
	l := &lengths{}
	dial := o.Dial
	l.last.Store(&counts{})
	o.Queues = func() []string { return append(shortestFirst(), *l.dead.Load()...) }
	o.Dial = func(ctx context.Context) (health.Asker, error) {
		a, err := dial(ctx)
		return &delayQueueAsker{Asker: a, queues: shortestFirst()}, err
	}
	l.prober = health.NewProber(o)
	return l
}

// of returns the counts for the pools and the dead-letter queues. If a scan is in progress (taken), it returns the previous
// counts, because a queue looks empty while its messages are unacked.
func (l *lengths) of(ctx context.Context, pools []control.PoolWork, queues []deadQueue, taken bool) counts {
	if taken {
		return *l.last.Load()
	}
	var dead []string
	for _, q := range queues {
		dead = append(dead, q.Name)
	}
	l.dead.Store(&dead)
	answer := l.prober.Ask(ctx)
	if time.Since(answer.At) > time.Minute { // stale, because no view was open for a while
		return counts{coming: true}
	}
	c := counts{queues: answer.Queues}
	for _, name := range dead {
		c.Dead += int64(c.queues[name].Ready)
	}
	for _, name := range delayqueue.DelayQueues() {
		c.Delayed += int64(c.queues[name].Ready)
	}
	stored := control.Backlog{} // by queue, because several pools may consume one
	for i := range pools {
		p := &pools[i]
		stored[p.Queue] = max(stored[p.Queue], p.Backlog.Total())
		c.Delayed += p.Scheduled
	}
	c.Delayed += stored.Total()
	l.last.Store(&c)
	return c
}

// shortestFirst returns the delay queues in the order in which they are declared.
func shortestFirst() []string {
	names := delayqueue.DelayQueues()
	slices.Reverse(names)
	return names
}

// delayQueueAsker skips the delay queues after the first one that does not exist. Each query for a
// missing queue closes a channel and logs an error on the broker.
type delayQueueAsker struct {
	health.Asker
	queues  []string
	missing error // why the broker did not report one of the queues
	none    bool  // that was the first queue, so the queue of undelivered jobs is missing too
}

// Queue implements health.Asker.
func (a *delayQueueAsker) Queue(ctx context.Context, name string) (health.Queue, error) {
	i := slices.Index(a.queues, name)
	if i > 0 && a.missing != nil || name == delayqueue.UndeliveredQueue && a.none {
		return health.Queue{Err: a.missing}, nil
	}
	q, err := a.Asker.Queue(ctx, name)
	if i >= 0 {
		a.missing = q.Err
		a.none = i == 0 && q.Err != nil
	}
	return q, err
}
