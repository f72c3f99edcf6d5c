package topology

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/brokerlimit"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
)

// ErrNoRoom means that the broker's limit on queues does not allow all queues of a plan.
var ErrNoRoom = errors.New("the broker's limit on queues is too low")

// checkRoom returns ErrNoRoom if a plan with delay queues does not fit under the broker's limit on
// queues. Applying a part of it would use up the limit, and leave no room for the queues of an instance.
//
// Deleting quorum queues after a refusal is no alternative, because that can stop dead-lettering on the node.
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
	if room, err := countRoom(ctx, a, needed); brokerlimit.Queues(err) {
		return fmt.Errorf("%w: %d queues are missing, and there is room for %d", ErrNoRoom, needed, room)
	}
	return nil // the real declarations report any other error
}

// countRoom declares up to n temporary classic queues, deletes them again, and returns how many there were. AMQP has no
// other way to learn the limit. It declares one at a time, because concurrent declarations can exceed the limit.
func countRoom(ctx context.Context, a *amqp.Admin, n int) (room int, err error) {
	for room < n {
		name := "magne.v1.room." + rand.Text()
		spec := amqp.QueueSpec{Name: name, Durable: true, Args: map[string]any{"x-queue-type": "classic", "x-expires": int32(60_000)}}
		if _, err := a.Declare(ctx, spec); err != nil {
			return room, err
		}
		defer func() { _, _ = a.Delete(ctx, name, false, false) }() // a queue that remains expires
		room++
	}
	return room, nil
}
