package actors

import (
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
)

// unconsumed returns the queues that hold jobs of the pools and have no consumer, so that a broker
// may take them for unused; see broker.Keeper. A sender may have declared the delay queues without
// the instance knowing.
func (l *poolList) unconsumed() []broker.Unconsumed {
	var groups []broker.Unconsumed
	for _, p := range l.all() {
		if p.Queue.Dead != nil {
			groups = append(groups, broker.Unconsumed{Queues: []string{p.Queue.Dead.Name}})
		}
		if p.live.Load().state != LiveConsuming {
			groups = append(groups, broker.Unconsumed{Queues: []string{p.Queue.Name}})
		}
	}
	return append(groups, broker.Unconsumed{
		Queues:  append([]string{delayqueue.UndeliveredQueue}, delayqueue.DelayQueues()...),
		Binding: &broker.Binding{Exchange: delayqueue.UndeliveredExchange, Queue: delayqueue.UndeliveredQueue},
	})
}
