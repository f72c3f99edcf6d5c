package monitor

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/program/health"
	"github.com/magne-actors/magne-actors/supervisor"
)

// readDeadTimeout limits the reading of a dead-letter queue, during which no queue lengths are fetched.
// Commands wait for the reading to end, so it must stay below deadReadLasts in package amqp.
const readDeadTimeout = 10 * time.Second

// dropWatch connects health.Drops to the prober. Only the prober's goroutine uses it, except for warnings.
type dropWatch struct {
	health.Drops
	before []actors.PoolStats // from before the current probe
	shown  atomic.Pointer[[]supervisor.Warning]
}

func (d *dropWatch) observe(after []actors.PoolStats, a *health.Answer) {
	d.Observe(d.before, after, a)
	d.shown.Store(new(d.Warnings(a.At)))
}

func (d *dropWatch) warnings() []supervisor.Warning {
	if all := d.shown.Load(); all != nil {
		return *all
	}
	return nil
}

// deathsIn returns the function for health.Drops.Read. Reading needs a second connection, so it does not
// use the prober's, which would keep that one open.
func (m *Monitor) deathsIn(ctx context.Context, dialer amqp.Dialer) func(queue string) ([]health.Death, error) {
	return func(queue string) ([]health.Death, error) {
		// A shutdown cuts the connection only after a moment. The messages then return without being
		// republished, which counts towards their delivery limit.
		reading, cancel := context.WithTimeout(context.WithoutCancel(ctx), readDeadTimeout)
		defer cancel()
		defer context.AfterFunc(ctx, func() { time.AfterFunc(time.Second, cancel) })()
		fetching, stop := context.WithTimeout(ctx, readDeadTimeout/2) // leaves time to return the messages
		defer stop()
		deaths, err := readDeaths(reading, fetching, dialer, queue)
		if err != nil {
			m.log.Info("cannot read the dead-letter queue to see whether the broker expires or drops jobs", "queue", queue, "err", err)
			return nil, err
		}
		m.log.Info("read the dead-letter queue, because it has gained messages from elsewhere", "queue", queue, "moved_by_broker", len(deaths))
		return deaths, nil
	}
}

// readDeaths fetches no more messages when fetching ends, and closes its connection when ctx ends.
func readDeaths(ctx, fetching context.Context, dialer amqp.Dialer, queue string) (deaths []health.Death, err error) {
	admin, err := dialer.Admin(ctx)
	if err != nil {
		return nil, err
	}
	defer admin.Close(ctx)
	t, err := admin.Take(ctx, queue)
	if err != nil {
		return nil, err
	}
	if t.Shared { // it may be a command, which would miss the messages that this reader holds
		return nil, errors.Join(errors.New("another client is reading it"), t.Close())
	}
	t.Most = min(t.Ready, health.MostRead)
	for n := 0; n < t.Most && fetching.Err() == nil; n++ {
		var d *broker.Delivery
		if d, err = t.Next(); d == nil {
			break
		}
		t.Pass(d.Tag)
		if death, ownTTL, ok := dlq.LastDeath(d); ok && death.Time != nil {
			deaths = append(deaths, health.Death{Queue: death.Queue, Reason: death.Reason, OwnTTL: ownTTL, Time: *death.Time})
		}
	}
	if err == nil {
		err = t.KeepOrder(fetching)
	}
	return deaths, errors.Join(err, t.Close())
}
