package delayqueue

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

const (
	// stepTimeout limits one step of a declaration, such as the queues of one level. All steps together
	// take about 2 s on an idle RabbitMQ. They have hundreds of requests, so a busy or distant broker would
	// miss a common limit at every attempt.
	stepTimeout = 30 * time.Second
	// refusalLasts is how long the broker's refusal of a level is reused. Otherwise each waiting message
	// would repeat the declaration.
	refusalLasts = 2 * time.Second
)

// ErrQueue means that the destination queue of a delayed message does not exist.
var ErrQueue = errors.New("no such queue")

// Declarer declares the levels of delay queues that messages need, and the bindings to their
// destination queues, once per session. The zero value is ready for use, and it is safe for concurrent
// use.
type Declarer struct {
	// OnStep, if not nil, is called whenever the broker has completed a step of a declaration.
	OnStep func()

	mu      sync.Mutex
	session broker.Session
	known   knowledge
	bound   map[string]bool // destination queues that are known to be bound
}

// knowledge is what a Declarer knows about the delay queues.
type knowledge struct {
	levels     int  // this many levels are taken to be complete
	declared   bool // a declaration was attempted on this session
	incomplete bool // a delayed message was unroutable, so an existing exchange proves nothing

	refusal       error // why the last declaration was refused
	refusedLevels int
	refusedAt     time.Time
}

// Declare prepares the broker for a message that reaches queue after delay. It declares the missing
// delay queues that the delay needs, and binds queue to them. It blocks until ctx ends. If ctx has no
// deadline, each step may take 30 s. If the user lacks a permission, Declare assumes that someone else has
// done that step. An error for a missing, conflicting or refused object wraps [broker.ErrTopology], and
// also [ErrQueue] if the destination queue is missing.
func (d *Declarer) Declare(ctx context.Context, session broker.Session, queue string, delay time.Duration) error {
	return d.prepare(ctx, session, queue, LevelsFor(delay), ignoreForbidden)
}

// Require is like Declare, but fails if the user may not bind the queue or create what is missing.
func (d *Declarer) Require(ctx context.Context, session broker.Session, queue string, delay time.Duration) error {
	return d.prepare(ctx, session, queue, LevelsFor(delay), func(err error) error { return err })
}

func ignoreForbidden(err error) error {
	if errors.Is(err, broker.ErrForbidden) {
		return nil
	}
	return err
}

// prepare passes the error of each step through filter.
func (d *Declarer) prepare(ctx context.Context, session broker.Session, queue string, levels int, filter func(error) error) error {
	known, bound := d.lookUp(session, queue)
	if bound && levels <= known.levels {
		return nil
	}
	var err error
	if levels > known.levels {
		err = filter(d.findOrDeclare(ctx, session, levels, known))
	}
	if err == nil && !bound {
		err = filter(d.bind(ctx, session, queue, levels))
	}
	if err != nil {
		return fmt.Errorf("declare the delay queues for queue %q: %w", queue, err)
	}
	d.update(session, func() {
		d.known.levels = max(d.known.levels, levels)
		d.bound[queue] = true
	})
	return nil
}

// apply runs one step of a declaration.
func (d *Declarer) apply(ctx context.Context, session broker.Session, t broker.Topology) error {
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, stepTimeout)
		defer cancel()
	}
	err := session.Apply(ctx, t)
	if err == nil && d.OnStep != nil {
		d.OnStep()
	}
	return err
}

// findOrDeclare declares the levels unless the exchange of the highest one exists. Declaring takes up
// to 2 s even if everything exists, and would make the message late.
func (d *Declarer) findOrDeclare(ctx context.Context, session broker.Session, levels int, known knowledge) error {
	if known.refusal != nil && levels >= known.refusedLevels && time.Since(known.refusedAt) < refusalLasts {
		return known.refusal
	}
	if !known.incomplete {
		// A session cannot look at an exchange, but repeating one of its bindings fails if it is missing.
		err := d.apply(ctx, session, broker.Topology{Bindings: []broker.Binding{dueBinding(levels - 1)}})
		if !errors.Is(err, broker.ErrTopology) {
			return ignoreForbidden(err)
		}
	}
	return d.declare(ctx, session, levels)
}

// declare declares the levels, whether or not they exist.
func (d *Declarer) declare(ctx context.Context, session broker.Session, levels int) (err error) {
	for _, t := range declarations(levels) {
		if err = d.apply(ctx, session, t); err != nil {
			break
		}
	}
	d.update(session, func() {
		d.known.declared = true
		if errors.Is(err, broker.ErrTopology) || errors.Is(err, broker.ErrForbidden) {
			d.known.refusal = err
			d.known.refusedLevels = levels
			d.known.refusedAt = time.Now()
		}
	})
	return err
}

// bind binds queue to DeliverExchange. The broker's reply is the same whether the queue or the exchange
// is missing, so the first failure of a session is followed by a declaration.
func (d *Declarer) bind(ctx context.Context, session broker.Session, queue string, levels int) error {
	err := d.apply(ctx, session, Exit(queue))
	if known, _ := d.lookUp(session, queue); errors.Is(err, broker.ErrTopology) && !known.declared {
		if err := d.declare(ctx, session, levels); err != nil {
			return err
		}
		err = d.apply(ctx, session, Exit(queue))
	}
	if errors.Is(err, broker.ErrTopology) {
		return fmt.Errorf("%w: %w", ErrQueue, err)
	}
	return err
}

// Invalidate records that a delayed message for queue was unroutable. Part of the topology is then
// missing, for example after an interrupted declaration, so the next Declare declares all that it needs.
func (d *Declarer) Invalidate(queue string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.known.levels = 0
	d.known.incomplete = true
	delete(d.bound, queue)
}

// Forget makes the next Declare bind queue again, because it may have been created anew.
func (d *Declarer) Forget(queue string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.bound, queue)
}

// Used reports whether a message has been prepared on the current session, or has been unroutable.
func (d *Declarer) Used() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.known.levels > 0 || d.known.incomplete
}

func (d *Declarer) lookUp(session broker.Session, queue string) (known knowledge, bound bool) {
	d.update(session, func() {
		known = d.known
		bound = d.bound[queue]
	})
	return known, bound
}

// update calls f under the mutex. A new session may reach another broker, so it keeps only the
// knowledge that a repair is still due.
func (d *Declarer) update(session broker.Session, f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.session != session {
		d.session = session
		d.known = knowledge{incomplete: d.known.incomplete && d.known.levels == 0}
		d.bound = map[string]bool{}
	}
	f()
}
