package monitor

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/program/health"
	"github.com/magne-actors/magne-actors/internal/queuemode"
)

// AskerOf returns the function with which the prober connects to the broker.
func AskerOf(queues []broker.Queue, dialer amqp.Dialer) func(context.Context) (health.Asker, error) {
	own := map[string]bool{}
	for _, q := range queues {
		own[q.Name] = q.Declare == broker.DeclareCreate && !queuemode.HasSingleConsumer(&q)
	}
	return func(ctx context.Context) (health.Asker, error) {
		admin, err := dialer.Admin(ctx)
		if err != nil {
			return nil, err
		}
		return asker{admin, own}, nil
	}
}

// asker adapts an amqp.Admin to the prober. own has the queues that we declare without a single active
// consumer. Any other queue may have one, so it is reported as shared.
type asker struct {
	*amqp.Admin
	own map[string]bool
}

// Queue implements health.Asker.
func (a asker) Queue(ctx context.Context, name string) (health.Queue, error) {
	counts, err := a.Admin.Queue(ctx, name)
	for _, refusal := range []error{amqp.ErrNoQueue, amqp.ErrLocked, amqp.ErrConflict, broker.ErrDenied} {
		if errors.Is(err, refusal) {
			return health.Queue{Err: err}, nil
		}
	}
	return health.Queue{Ready: counts.Ready, Consumers: counts.Consumers, Shared: !a.own[name]}, err
}

// delayedFor is how long the sum of the delay queues is reused: it takes over a hundred requests.
const delayedFor = 5 * time.Second

// missingFor is how long a dead-letter queue or a delay queue is not asked about again after the
// broker has refused to tell. Each refusal closes a channel and is an error in the broker's log.
const missingFor = 5 * time.Minute

// missingLevelFor replaces missingFor for the first level of delay queues that nobody has needed yet.
const missingLevelFor = time.Minute

// thriftyAsker also answers for health.Delayed, and avoids questions that cost the broker much.
type thriftyAsker struct {
	health.Asker
	consumed func(queue string) bool // a pool's own queue is always asked about
	known    map[string]health.Queue
}

// Queue implements health.Asker.
func (a thriftyAsker) Queue(ctx context.Context, name string) (q health.Queue, err error) {
	if a.consumed(name) {
		return a.Asker.Queue(ctx, name)
	}
	old := a.known[name]
	if age := time.Since(old.At); old.Err != nil && age < missingFor || name == health.Delayed && age < delayedFor {
		return old, nil
	}
	asked := time.Now()
	if name == health.Delayed {
		q, err = a.delayed(ctx)
	} else {
		q, err = a.Asker.Queue(ctx, name)
	}
	q.At = cmp.Or(q.At, asked)
	a.known[name] = q
	return q, err
}

// delayed sums the delay queues, from the shortest up to the first that does not exist. A slow broker
// leaves the sum unknown instead of delaying the answer about the pools' own queues.
func (a thriftyAsker) delayed(ctx context.Context) (sum health.Queue, err error) {
	deadline := time.Now().Add(time.Second)
	all := delayqueue.DelayQueues()
	for i, name := range slices.Backward(all) {
		if time.Now().After(deadline) {
			return health.Queue{Err: context.DeadlineExceeded}, nil
		}
		if old := a.known[name]; old.Err != nil && time.Since(old.At) < missingLevelFor && sum.Ready > 0 {
			sum.At = old.At // the sum lacks messages in levels that were declared since
			break
		}
		q, err := a.Asker.Queue(ctx, name)
		if errors.Is(q.Err, amqp.ErrNoQueue) && i < len(all)-1 {
			a.known[name] = health.Queue{Err: q.Err, At: time.Now()}
			break
		}
		if err != nil || q.Err != nil {
			return q, err
		}
		sum.Ready += q.Ready
	}
	return sum, nil
}
