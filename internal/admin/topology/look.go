package topology

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/admin/management"
)

// Sources are who is asked beside the broker itself. The zero value asks nobody.
type Sources struct {
	// Listed is what was listed already.
	Listed *Listed
	// Progress, when not nil, is told how many objects were looked at.
	Progress func(done int)
}

// Asker is what Look needs of an [amqp.Admin].
type Asker interface {
	Product() (name, version string)
	LookExchange(ctx context.Context, want broker.Exchange) (amqp.Seen, error)
	LookQueue(ctx context.Context, want amqp.QueueSpec) (amqp.Seen, error)
	May(ctx context.Context, r amqp.Right) (g amqp.Grant, words string, err error)
}

// atOnce is how many objects Look asks for at the same time. RabbitMQ waits 250 ms for the
// leader of a quorum queue, twice for each queue, and the ladder has more than a hundred:
// one after the other they would take a minute where all leaders are too busy to answer.
const atOnce = 16

// Look asks the broker for every exchange and queue, and changes nothing. It blocks
// until all is answered, or until ctx ends.
func Look(ctx context.Context, a Asker, want []Object, s Sources) (Facts, error) {
	f := Facts{Exchanges: map[string]amqp.Seen{}, Queues: map[string]amqp.Seen{}, Refused: map[string]string{}, Listed: s.Listed}
	done := 0
	for some := range slices.Chunk(want, atOnce) {
		answers := make([]answer, len(some))
		var all sync.WaitGroup
		// Goroutines: one for each object, until the broker has answered or ctx ends; a
		// panic ends the command.
		for i := range some {
			all.Go(func() { answers[i] = ask(ctx, a, &some[i]) })
		}
		all.Wait()
		for i := range some {
			if err := answers[i].err; err != nil {
				return f, err
			}
			f.note(&some[i], &answers[i])
		}
		done += len(some)
		if s.Progress != nil {
			s.Progress(done)
		}
	}
	return f, nil
}

// answer is what the broker says of an object.
type answer struct {
	seen    amqp.Seen
	refused string // why this user may not make it
	err     error  // of the connection
}

func ask(ctx context.Context, a Asker, o *Object) (got answer) {
	switch o.Kind {
	case KindExchange:
		got.seen, got.err = a.LookExchange(ctx, o.exchange())
	case KindQueue:
		got.seen, got.err = a.LookQueue(ctx, o.spec())
	case KindBinding: // AMQP has no question for it
	}
	if product, _ := a.Product(); got.err != nil || got.seen.Presence != amqp.Missing || product != "RabbitMQ" {
		return got
	}
	g, words, err := a.May(ctx, amqp.Right{Permission: "configure", Kind: string(o.Kind), Name: o.Name})
	if err == nil && g == amqp.Refused {
		got.refused = words
	}
	got.err = err
	return got
}

func (f *Facts) note(o *Object, got *answer) {
	switch o.Kind {
	case KindExchange:
		f.Exchanges[o.Name] = got.seen
	case KindQueue:
		f.Queues[o.Name] = got.seen
	case KindBinding:
	}
	if got.refused != "" {
		f.Refused[o.id()] = got.refused
	}
}

// Apply makes what the plan lacks, and returns how many objects it has made. It
// stops at the first that is refused: nothing that exists was changed then, and it
// may be called again with a new plan. It blocks until all is done or ctx ends.
func Apply(ctx context.Context, a *amqp.Admin, p Plan, progress func(done int)) (made int, err error) {
	var bindings []broker.Binding
	for i := range p.Changes {
		c := &p.Changes[i]
		switch {
		case c.Kind == KindBinding && (c.State == Create || c.State == Unknown):
			bindings = append(bindings, c.Binding())
			continue
		case c.State != Create:
			continue
		case c.Kind == KindExchange:
			err = a.DeclareExchange(ctx, c.exchange())
		default:
			_, err = a.Declare(ctx, c.spec())
		}
		if err != nil {
			return made, fmt.Errorf("topology: %w", err)
		}
		made++
		progress(made)
	}
	n, err := a.Bind(ctx, bindings)
	made += n
	progress(made)
	if err != nil {
		return made, fmt.Errorf("topology: %w", err)
	}
	return made, nil
}

// List asks the management API for all exchanges, queues and bindings of a virtual
// host.
func List(ctx context.Context, c *management.Client, vhost string) (*Listed, error) {
	exchanges, err := c.Exchanges(ctx, vhost)
	if err != nil {
		return nil, err
	}
	queues, err := c.Queues(ctx, vhost)
	if err != nil {
		return nil, err
	}
	bindings, err := c.Bindings(ctx, vhost)
	if err != nil {
		return nil, err
	}
	l := &Listed{Bindings: true}
	for _, e := range exchanges {
		l.Objects = append(l.Objects, Object{Kind: KindExchange, Name: e.Name, Type: e.Type, Durable: e.Durable, Args: e.Arguments})
	}
	for _, q := range queues {
		l.Objects = append(l.Objects, Object{Kind: KindQueue, Name: q.Name, Durable: q.Durable, Args: q.Arguments})
	}
	for _, b := range bindings {
		o := Object{Kind: KindBinding, Name: b.Destination, Exchange: b.Source, Key: b.RoutingKey, ToExchange: b.DestinationType == "exchange", Args: b.Arguments}
		l.Objects = append(l.Objects, o)
	}
	return l, nil
}
