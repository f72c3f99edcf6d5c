package library

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/health"
	"github.com/magne-actors/magne-actors/internal/program/monitor"
)

const (
	// pollTimeout limits each of the three parts of a poll.
	pollTimeout = 5 * time.Second
	// refusedPause is how long the fleet is not asked after all instances have refused, because they log each refusal.
	refusedPause = time.Minute
)

// poller asks the broker, the fleet and the job store for their state.
type poller struct {
	dialer amqp.Dialer
	store  *jobstore.Store // may be nil
	// queues is true for those that this process sends to. It remembers those of the workers, so that a queue
	// stays visible when its last worker has stopped.
	queues map[string]bool

	workers workers
	nextAsk time.Time
}

func newPoller(dialer amqp.Dialer, records *jobstore.Store, queues []broker.Queue) poller {
	p := poller{dialer: dialer, store: records, queues: map[string]bool{}}
	for _, q := range queues {
		p.queues[q.Name] = true
	}
	return p
}

func (p *poller) poll(ctx context.Context) *observation {
	o := &observation{}
	if p.store != nil {
		o.storeErr = p.askStore(ctx)
		o.storeID = p.store.ID()
	}
	if !time.Now().Before(p.nextAsk) {
		p.askFleet(ctx)
	}
	o.workers = p.workers
	for _, r := range o.routers {
		if r.Queue != nil && r.Queue.Name != jobstore.Queue && !p.queues[r.Queue.Name] {
			p.queues[r.Queue.Name] = false
		}
	}
	o.lengths, o.brokerErr = p.askBroker(ctx)
	maps.DeleteFunc(p.queues, func(name string, own bool) bool { return !own && errors.Is(o.lengths[name].Err, amqp.ErrNoQueue) })
	o.queues = slices.Sorted(maps.Keys(p.queues))
	return o
}

// askStore also makes the Store notice a new database, and the migrations of newer workers.
func (p *poller) askStore(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	if _, err := p.store.List(ctx, jobstore.Filter{Limit: 1}); err != nil { // the first query of Prepare has no time limit
		return err
	}
	return p.store.Prepare(ctx)
}

func (p *poller) askBroker(ctx context.Context) (map[string]health.Queue, error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	asker, err := monitor.AskerOf(nil, p.dialer)(ctx)
	if err != nil {
		return nil, err
	}
	defer asker.Close(ctx)
	lengths := map[string]health.Queue{}
	for name := range p.queues {
		if lengths[name], err = asker.Queue(ctx, name); err != nil {
			return nil, err
		}
	}
	return lengths, nil
}

func (p *poller) askFleet(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	var replies *fleet.Replies
	c, err := fleet.Dial(ctx, p.dialer)
	if err == nil {
		defer c.Close(ctx)
		c.Patience = fleet.ShortPatience
		replies, err = c.All(ctx, fleet.Command{Op: fleet.OpTree})
	}
	if err != nil {
		p.workers = unknownWorkers(err)
		return
	}
	p.workers = workersOf(replies, leaderStatus(ctx, c))
	if !slices.ContainsFunc(replies.Answers, func(a fleet.Answer) bool { return a.Error == "" }) {
		p.nextAsk = time.Now().Add(refusedPause)
	}
}

func leaderStatus(ctx context.Context, c *fleet.Client) *fleet.Status {
	a, err := c.Leader(ctx, fleet.Command{Op: fleet.OpStatus})
	status := &fleet.Status{Problem: a.Error}
	if err == nil && a.Error == "" {
		err = json.Unmarshal(a.Result, status)
	}
	if err != nil {
		status.Problem = err.Error()
	}
	status.Self = "" // this process is not a member
	return status
}
