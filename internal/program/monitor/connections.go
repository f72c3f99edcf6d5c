package monitor

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/brokerlimit"
	"github.com/magne-actors/magne-actors/internal/program/health"
	"github.com/magne-actors/magne-actors/internal/program/probe"
	"github.com/magne-actors/magne-actors/internal/treenode"
)

// This file makes the connections for monitoring give way to those that jobs need.

// limitPause is how long the prober does not dial after the broker's limit on connections has refused
// it. A connection that becomes free then goes to an instance that needs it for jobs.
const limitPause = 30 * time.Second

var errOffline = errors.New("the instance is not connected")

// offline reports whether the pools have no session with the broker.
func (m *Monitor) offline() bool {
	n := m.system.Inspect("broker")
	return n == nil || n.State != treenode.Connected
}

// waiting reports whether a pool's messages are waiting in the delay queues or for the end of an alarm.
func (m *Monitor) waiting() bool {
	return slices.ContainsFunc(m.system.Stats(), func(s actors.PoolStats) bool {
		return s.Deferred+s.Retrying > s.RetryingHere || s.Liveness.State == actors.LiveBlocked
	})
}

// afterDelivery wraps the prober's dial function, so that it connects only after the pools have, and
// does not take the last connection.
func (m *Monitor) afterDelivery(d amqp.Dialer, dial func(context.Context) (health.Asker, error)) func(context.Context) (health.Asker, error) {
	var refusal error
	var refusedAt time.Time
	return func(ctx context.Context) (health.Asker, error) {
		if m.offline() {
			return nil, errOffline
		}
		if time.Since(refusedAt) < limitPause {
			return nil, refusal
		}
		a, err := dial(ctx)
		if connected, ok := a.(asker); ok {
			if err = probe.CheckSpare(ctx, d, connected.Admin); err != nil {
				a.Close(ctx)
			}
		}
		if brokerlimit.Connections(err) {
			refusal = err
			refusedAt = time.Now()
		}
		return yieldingAsker{a, m}, err
	}
}

// yieldingAsker fails when the pools need its connection, which makes the prober close it.
type yieldingAsker struct {
	health.Asker
	m *Monitor
}

// Queue implements health.Asker.
func (a yieldingAsker) Queue(ctx context.Context, name string) (health.Queue, error) {
	if a.m.atLimit {
		return health.Queue{}, errOffline
	}
	return a.Asker.Queue(ctx, name)
}
