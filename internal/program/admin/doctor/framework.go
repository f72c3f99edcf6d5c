package doctor

import (
	"context"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/admin/topology"
	"github.com/magne-actors/magne-actors/task/codec"
)

// This file recognizes queues that belong to an application of another framework.

// recognize finds queues that Celery or Dramatiq has declared but that a pool would read with another
// codec. It identifies them by their arguments. For Celery it also checks the exchange, because many
// programs declare queues without arguments.
func (f *Facts) recognize(ctx context.Context, a *amqp.Admin) error {
	f.Frameworks = map[string]string{}
	for i := range f.Objects {
		c := &f.Objects[i]
		ours := func(p Pool) bool { return p.Queue == c.Name && !p.Events && !slices.Contains(frameworks(), p.Codec) }
		if c.Kind != topology.KindQueue || c.State != topology.Differs && c.State != topology.Accepted || !slices.ContainsFunc(f.Pools, ours) {
			continue
		}
		for _, name := range frameworks() {
			q := (&config.Pool{Queue: c.Name, Codec: name}).BrokerQueue()
			seen, err := a.LookQueue(ctx, amqp.QueueSpec{Name: q.Name, Durable: q.Durable, Args: q.Args})
			if x := q.Source(); err == nil && seen.Presence == amqp.Same && x.Name != "" {
				seen, err = a.LookExchange(ctx, x)
			}
			if err != nil {
				return err
			}
			if seen.Presence == amqp.Same {
				f.Frameworks[c.Name] = name
			}
		}
	}
	return nil
}

// frameworks returns the codec names of the supported frameworks.
func frameworks() []string { return []string{codec.Celery{}.Name(), codec.Dramatiq{}.Name()} }

// foreign adds an error if the queue belongs to Celery or Dramatiq, and reports whether it does.
func (o *findings) foreign(f *Facts, c *topology.Change) bool {
	name := f.Frameworks[c.Name]
	if name == "" {
		return false
	}
	run := map[string]string{codec.Celery{}.Name(): "celery -A APP", codec.Dramatiq{}.Name(): "dramatiq MODULE"}[name]
	o.add(Error, "framework", pathOf(c), fmt.Sprintf("`magne-actors %s` runs the application unchanged; to run your own tasks instead, give the pool codec: %s (see docs/celery.md)", run, name),
		"queue %s was declared by a %s application, and this pool's codec cannot read its messages", c.Name, name)
	return true
}
