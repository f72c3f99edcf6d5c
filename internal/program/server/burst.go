package server

import (
	"context"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/server/health"
	"github.com/magne-actors/magne-actors/internal/program/server/monitor"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

const (
	burstID = "control:burst"
	// burstFresh is how long the broker's report that a queue is empty stays valid.
	burstFresh = 100 * time.Millisecond
)

// untilEmpty configures `run --burst`: the instance exits once the broker has reported each queue as
// empty.
func untilEmpty(f *config.File, o *actors.Options) {
	dialer, _ := o.Dialer.(amqp.Dialer) // the program has no other kind
	names := make([]string, len(f.Pools))
	for i := range f.Pools {
		names[i] = f.Pools[i].BrokerQueue().Name
	}
	p := health.NewProber(health.ProberOptions{
		Dial: monitor.AskerOf(queuesOf(f), dialer), Queues: func() []string { return names }, Fresh: burstFresh, MaxRest: time.Second,
	})
	o.Services = append(o.Services, actors.Service{ID: burstID, Kind: treenode.Control, Run: p.Run})
	for i := range o.Pools { // a parked pool would never finish
		if o.Pools[i].Supervise != nil {
			o.Pools[i].Supervise.OnExhausted = supervisor.Escalate
		}
	}
	o.Burst = func(ctx context.Context, queue string) (int, error) {
		answer := p.Ask(ctx)
		if answer.Err != nil {
			return 0, answer.Err
		}
		q, ok := answer.Queues[queue]
		switch {
		case !ok:
			return 0, fmt.Errorf("queue %q: the broker has not been asked yet", queue)
		case q.Err == nil && q.Ready == 0 && q.Consumers == 0:
			// We are a consumer, so 0 consumers cannot be true. RabbitMQ reports 0 messages and 0
			// consumers when a quorum queue's leader does not answer within 250 ms
			// (rabbit_quorum_queue:stat/2).
			return 0, fmt.Errorf("queue %q: the broker cannot report its length at the moment", queue)
		}
		return q.Ready, q.Err
	}
}
