package actors

import (
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/queuemode"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// unconsumed returns the queues that hold jobs of the pools and have no consumer, so that a broker
// may take them for unused; see broker.Keeper. A sender may have declared the delay queues without
// the instance knowing.
func (l *poolList) unconsumed() []broker.Unconsumed {
	var groups []broker.Unconsumed
	for _, p := range l.all() {
		if dead := p.Queue.Dead; dead != nil && !dead.AutoDelete {
			groups = append(groups, broker.Unconsumed{Queues: []string{dead.Name}})
		}
		if p.health.consumer.Load().state != LiveConsuming && outlastsConsumers(&p.Queue) {
			groups = append(groups, broker.Unconsumed{Queues: []string{p.Queue.Name}})
		}
	}
	delays := append(delayqueue.DelayQueues(), delayqueue.UndeliveredQueue)
	slices.Reverse(delays)
	return append(groups, broker.Unconsumed{Queues: delays})
}

// outlastsConsumers reports whether a queue is known to remain when its last consumer leaves. Nothing is
// known about a queue that the pool does not declare.
func outlastsConsumers(q *broker.Queue) bool {
	if q.Topology != nil && slices.ContainsFunc(q.Topology.Queues, func(o broker.Queue) bool { return o.Name == q.Name && o.AutoDelete }) {
		return false
	}
	return !queuemode.AsItIs(q) && !q.AutoDelete && !q.Exclusive
}

// expiryWarnings returns a warning if the session has seen the broker delete an unused queue.
func (s *brokerStatus) expiryWarnings() []supervisor.Warning {
	session := s.session.Load()
	if session == nil {
		return nil
	}
	keeper, ok := (*session).(interface{ UnusedQueuesExpire() time.Duration })
	if !ok || keeper.UnusedQueuesExpire() == 0 {
		return nil
	}
	return []supervisor.Warning{{
		Kind: warning.QueuesExpire, Name: "broker",
		Cause: fmt.Sprintf("A policy deletes queues that have been unused for at most %v. Delayed jobs and dead letters are lost when no instance runs for that long.", keeper.UnusedQueuesExpire()),
		Remedy: "Set the policy that `magne-actors topology policy` prints. This warning ends when a test queue has lasted that long, or with a restart. " +
			"If it stays, an operator policy is the cause: ask the broker's administrator to exclude magne.v1.* from it.",
	}}
}
