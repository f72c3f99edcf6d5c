package connect

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/appconfig"
	"github.com/magne-actors/magne-actors/task/codec"
)

// DeclaredQueues returns a function that gives the queue of a pool as `run` declares it. It imports the
// file's Celery and Dramatiq applications, and warns about those that cannot be imported here.
func DeclaredQueues(ctx context.Context, e *term.Env, f *config.File) func(*config.Pool) broker.Queue {
	var d appconfig.Declarations
	if slices.ContainsFunc(f.Pools, func(p config.Pool) bool { return p.App != "" }) {
		failed := func(pool string, err error) {
			fmt.Fprintf(e.Stderr, "the application of the pool %s did not report its queues, so the framework's defaults are assumed: %v (warning)\n", pool, err)
		}
		if o, err := f.Options(nil, nil); err != nil {
			fmt.Fprintf(e.Stderr, "the applications cannot be asked for their queues, so the frameworks' defaults are assumed: %v (warning)\n", err)
		} else {
			d.AskPools(ctx, e.Stderr, o.Pools, failed, codec.Celery{App: true}, codec.Dramatiq{App: true})
		}
	}
	return func(p *config.Pool) broker.Queue { return d.Apply(p.BrokerQueue(), p.Codec) }
}

// dialTimeout limits the wait for a connection, to ask which queues exist.
const dialTimeout = 5 * time.Second

// withAdmin calls f with a new connection, or with nil if the broker is unreachable. The command reports that later.
func (q *Broker) withAdmin(ctx context.Context, f func(appconfig.QueueLooker)) {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	admin, err := q.Dialer.Admin(dialing)
	if err != nil {
		f(nil)
		return
	}
	defer admin.Close(ctx)
	f(admin)
}

// WithPriorities is like declared, but gives the pools with the key program their priorities. It loads a program
// unless its queue is known to exist.
func (q *Broker) WithPriorities(ctx context.Context, declared func(*config.Pool) broker.Queue) func(*config.Pool) broker.Queue {
	found := appconfig.Priorities{ForTopology: true}
	if len(found.Unknown(q.File)) > 0 {
		o, _ := q.File.Options(nil, nil) // after an error there are no pools, so nothing is loaded
		q.withAdmin(ctx, func(admin appconfig.QueueLooker) {
			found.Find(ctx, admin, q.File, o.Pools, func(pool string) {
				fmt.Fprintf(q.Env.Stderr, "the program of the pool %s could not be loaded, so it is assumed to have no priorities (warning)\n", pool)
			})
		})
	}
	return func(p *config.Pool) broker.Queue {
		if found.Covers(q.File, p) {
			return found.Queue(q.File, p)
		}
		return declared(p)
	}
}

// PrioritiesOf returns the priorities of a pool's existing queue, or the highest number if they are unknown.
func (q *Broker) PrioritiesOf(ctx context.Context, p *config.Pool) uint8 {
	most := math.MaxUint8
	q.withAdmin(ctx, func(admin appconfig.QueueLooker) {
		if n, err := appconfig.ExistingPriorities(ctx, admin, p); err == nil {
			most = n
		}
	})
	return uint8(most)
}
