package server

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/health"
	"github.com/magne-actors/magne-actors/internal/program/monitor"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

const (
	burstID = "control:burst"
	// burstBackoff is the first pause after the broker could not be asked about a queue.
	burstBackoff = 100 * time.Millisecond
)

// untilEmpty configures `run --burst`: the instance exits once the broker has reported each queue as
// empty.
func untilEmpty(f *config.File, o *actors.Options) {
	dialer, _ := o.Dialer.(amqp.Dialer) // the program has no other kind
	var asked atomic.Pointer[string]    // the System asks about one queue at a time
	p := health.NewProber(health.ProberOptions{
		Dial: monitor.AskerOf(queuesOf(f), dialer), Queues: func() []string { return []string{*asked.Load()} },
		Fresh: burstBackoff, MaxRest: time.Second, Wait: 5 * time.Second,
	})
	o.Services = append(o.Services, actors.Service{ID: burstID, Kind: treenode.Control, Run: p.Run})
	for i := range o.Pools { // a parked pool would never finish
		if o.Pools[i].Supervise != nil {
			o.Pools[i].Supervise.OnExhausted = supervisor.Escalate
		}
	}
	o.Burst = func(ctx context.Context, queue string) (int, error) {
		began := time.Now()
		asked.Store(&queue)
		answer := p.Ask(ctx)
		if answer.Err != nil {
			return 0, answer.Err
		}
		p.Outdate() // a cached answer would miss the jobs that tasks have sent since
		q, ok := answer.Queues[queue]
		switch {
		case !ok || answer.At.Before(began):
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
