package web

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/ladder"
	"github.com/magne-actors/magne-actors/internal/server/health"
)

// counts are lengths of queues. No message is taken for them.
type counts struct {
	Dead, Delayed int64
	queues        map[string]health.Queue // nil: the broker has not said
	coming        bool                    // it is being asked
}

// lengths asks for them.
type lengths struct {
	prober *health.Prober
	dead   atomic.Pointer[[]string] // the queues of the pools that were shown last
	last   atomic.Pointer[counts]
}

func newLengths(o health.ProberOptions) *lengths {
	l, dial := &lengths{}, o.Dial
	l.last.Store(&counts{})
	o.Queues = func() []string { return append(ladder.DelayQueues(), *l.dead.Load()...) }
	o.Dial = func(ctx context.Context) (health.Asker, error) {
		a, err := dial(ctx)
		return &ladderAsker{Asker: a, queues: append(ladder.DelayQueues(), ladder.UndeliveredQueue)}, err
	}
	l.prober = health.NewProber(o)
	return l
}

// of returns the counts for the pools. While messages are taken their queues look empty, so
// the counts of before stand.
func (l *lengths) of(ctx context.Context, pools []control.PoolWork, taken bool) counts {
	if taken {
		return *l.last.Load()
	}
	var dead []string
	for _, q := range deadQueues(pools) {
		dead = append(dead, q.Name)
	}
	l.dead.Store(&dead)
	answer := l.prober.Ask(ctx)
	if time.Since(answer.At) > time.Minute { // nobody has looked for a while
		return counts{coming: true}
	}
	c := counts{queues: answer.Queues}
	for _, name := range dead {
		c.Dead += int64(c.queues[name].Ready)
	}
	for _, name := range ladder.DelayQueues() {
		c.Delayed += int64(c.queues[name].Ready)
	}
	l.last.Store(&c)
	return c
}

// ladderAsker does not ask for the rest of a ladder whose first queue is missing: each such
// question costs a channel, and is an error in the broker's log.
type ladderAsker struct {
	health.Asker
	queues  []string
	missing error
}

// Queue implements health.Asker.
func (a *ladderAsker) Queue(ctx context.Context, name string) (health.Queue, error) {
	if a.missing != nil && slices.Contains(a.queues[1:], name) {
		return health.Queue{Err: a.missing}, nil
	}
	q, err := a.Asker.Queue(ctx, name)
	if name == a.queues[0] {
		a.missing = q.Err
	}
	return q, err
}

// deadQueue is a queue of dead letters.
type deadQueue struct {
	Name       string
	Pool, Work string // "" for delayed tasks whose queue was gone
}

// deadQueues are those of the pools, each once, and that of the ladder.
func deadQueues(pools []control.PoolWork) (all []deadQueue) {
	seen := map[string]bool{}
	for i := range pools {
		if p := &pools[i]; !seen[p.Queue] {
			seen[p.Queue] = true
			all = append(all, deadQueue{deadQueueOf(p), p.Pool, p.Queue})
		}
	}
	return append(all, deadQueue{Name: ladder.UndeliveredQueue})
}

// deadQueueOf names the dead-letter queue of a pool. Dramatiq's is not named after our scheme.
func deadQueueOf(p *control.PoolWork) string { return cmp.Or(p.DeadQueue, amqp.DeadQueue(p.Queue)) }
