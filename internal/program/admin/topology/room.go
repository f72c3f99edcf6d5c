package topology

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/brokerlimit"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
)

// ErrNoRoom means that the broker's limit on queues does not allow all queues of a plan.
var ErrNoRoom = errors.New("the broker's limit on queues is too low")

// checkRoom returns ErrNoRoom if a plan with delay queues does not fit under the broker's limit on
// queues. Applying a part of it would use up the limit, and leave no room for the queues of an instance.
//
// AMQP does not report the limit, so checkRoom declares temporary classic queues. Deleting quorum queues
// after a refusal is no alternative, because that can stop dead-lettering on the node.
func checkRoom(ctx context.Context, a *amqp.Admin, p Plan) error {
	needed := 0
	delays := false
	for i := range p.Changes {
		if c := &p.Changes[i]; c.Kind == KindQueue && c.State == Create {
			needed++
			delays = delays || strings.HasPrefix(c.Name, delayqueue.QueuePrefix)
		}
	}
	if product, _ := a.Product(); !delays || product != "RabbitMQ" {
		return nil
	}
	names := make([]string, needed)
	for i := range names {
		names[i] = "magne.v1.room." + rand.Text()
	}
	declare := func(name string) error {
		_, err := a.Declare(ctx, amqp.QueueSpec{Name: name, Durable: true, Args: map[string]any{"x-queue-type": "classic", "x-expires": int32(60_000)}})
		return err
	}
	remove := func(name string) error {
		_, err := a.Delete(ctx, name, false, false)
		return err
	}
	// Concurrent declarations can exceed the limit, so the last one waits for the others.
	declared, err := inBatches(names[:needed-1], declare)
	if err == nil {
		err = declare(names[needed-1])
	}
	if err == nil {
		declared = names
	}
	if brokerlimit.Queues(err) { // the last batch may have exceeded the limit, so count its queues again
		last := max(len(declared)-batchSize, 0)
		_, _ = inBatches(declared[last:], remove)
		declared = declared[:last]
		for _, name := range names[last:] {
			if declare(name) != nil {
				break
			}
			declared = append(declared, name)
		}
	}
	_, _ = inBatches(declared, remove) // a queue that remains expires
	if brokerlimit.Queues(err) {
		return fmt.Errorf("%w: %d queues are missing, and there is room for %d", ErrNoRoom, needed, len(declared))
	}
	return nil // the real declarations report any other error
}

// inBatches calls f concurrently for the names, and stops after the first batch with an error. It returns
// the names for which f has succeeded.
func inBatches(names []string, f func(name string) error) (done []string, err error) {
	for batch := range slices.Chunk(names, batchSize) {
		errs := make([]error, len(batch))
		var all sync.WaitGroup
		// Goroutines: one per name. Each ends when f returns.
		for i, name := range batch {
			all.Go(func() { errs[i] = f(name) })
		}
		all.Wait()
		for i, name := range batch {
			if errs[i] == nil {
				done = append(done, name)
			}
		}
		if err := cmp.Or(errs...); err != nil {
			return done, err
		}
	}
	return done, nil
}
