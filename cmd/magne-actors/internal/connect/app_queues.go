package connect

import (
	"context"
	"fmt"
	"slices"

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
