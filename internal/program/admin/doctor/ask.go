package doctor

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/program/admin/management"
	"github.com/magne-actors/magne-actors/internal/program/admin/topology"
)

// Of returns the facts that follow from the configuration and this machine, without contacting the
// broker.
func Of(f *config.File) Facts {
	facts := Facts{Embedded: f.Broker.IsEmbedded(), Lint: f.Warnings(), AckTimeout: f.Broker.AckTimeout}
	need := 64 // file descriptors for broker connections, the log, the control socket and its clients
	for i := range f.Pools {
		p := &f.Pools[i]
		durable, delays := topology.Waits(&p.Retry)
		exchange := ""
		if p.Exchange != nil {
			exchange = p.Exchange.Name
		}
		facts.Pools = append(facts.Pools, Pool{
			Name: p.Name, Queue: p.Queue, Codec: p.Codec, Declare: p.Declare, High: p.Watermarks.High, Exchange: exchange, Events: p.Events != nil,
			Unsettled: unsettled(p), Durable: durable, Delays: delays, LongestRetry: topology.LongestRetry(&p.Retry),
			DeliveryLimit: p.DeliveryLimit, BindsAtStart: topology.BindsAtStart(p),
		})
		need += fileDescriptors(p)
	}
	facts.Files = Files{Need: need, Limit: fileLimit()}
	return facts
}

// unsettled returns the longest time for which a delivery of the pool can stay unacknowledged, or 0
// if there is no limit.
func unsettled(p *config.Pool) time.Duration {
	if p.Timeout.Hard == 0 {
		return 0
	}
	wait := p.Retry.Hold
	if p.Retry.Delay == "memory" {
		wait = p.Retry.Max
	}
	return max(p.Timeout.Hard+p.Timeout.KillAfter, wait)
}

// fileDescriptors estimates how many file descriptors the tasks of a pool need. An HTTP task needs
// one connection. A worker process needs pipes, a pidfd and a few temporary descriptors.
func fileDescriptors(p *config.Pool) int {
	const each = 8
	switch {
	case p.HasProcesses() && p.Mode == "oneshot":
		return each * p.Capacity()
	case p.HasProcesses():
		return each * p.MaxWorkers()
	}
	for _, t := range p.Tasks {
		if t.HTTP != nil {
			return p.Capacity()
		}
	}
	return 0
}

// Questions tell [Facts.Ask] which objects to check and which management API to use.
type Questions struct {
	Want  []topology.Object
	API   *management.Client // nil if no management API is configured
	VHost string
	// Progress, if not nil, is called with the number of objects checked so far.
	Progress func(done int)
}

// Ask queries the broker and its management API and adds the results to f. It changes nothing on the
// broker, and blocks until it is done or ctx ends. It returns only errors of the AMQP connection;
// errors of the management API are recorded in f.API.Errs.
func (f *Facts) Ask(ctx context.Context, a *amqp.Admin, q Questions) error {
	product, version := a.Product()
	f.Broker = &Broker{Product: product, Version: version}
	var listed *topology.Listed
	if q.API != nil {
		f.API = askAPI(ctx, q.API, q.VHost)
		var err error
		if listed, err = topology.List(ctx, q.API, q.VHost); err != nil {
			listed = nil // askAPI has already recorded the error
		} else {
			for i := range listed.Objects {
				if o := &listed.Objects[i]; o.Kind == topology.KindExchange {
					f.API.Exchanges = append(f.API.Exchanges, o.Name)
				} else if o.Kind == topology.KindBinding && !o.ToExchange {
					f.API.Bindings = append(f.API.Bindings, *o)
				}
			}
		}
	}
	seen, err := topology.Look(ctx, a, q.Want, topology.Sources{Listed: listed, Progress: q.Progress})
	if err != nil {
		return err
	}
	f.Objects = topology.Compare(q.Want, seen).Changes
	if err := f.recognize(ctx, a); err != nil {
		return err
	}
	if err := f.findAutoDelete(ctx, a); err != nil {
		return err
	}
	if product == "RabbitMQ" {
		if err := f.findQuorumQueues(ctx, a); err != nil {
			return err
		}
		f.askTransient(ctx, a)
	}
	needed := f.needed()
	slices.SortStableFunc(needed, func(a, b Right) int { return strings.Compare(a.Permission, b.Permission) }) // check write permissions last; see amqp.Admin.May
	for _, r := range needed {
		r.Grant, r.Words, err = a.May(ctx, r.Right)
		if err != nil {
			return err
		}
		f.Rights = append(f.Rights, r)
	}
	f.Blocked = a.Blocked()
	return nil
}

// needed returns the RabbitMQ permissions that the broker user needs for the pools and the fleet.
func (f *Facts) needed() []Right {
	if f.Broker.Product != "RabbitMQ" {
		return nil
	}
	var all []Right
	need := func(permission, kind, name, path, what string) {
		r := amqp.Right{Permission: permission, Kind: kind, Name: name}
		for _, other := range all {
			if other.Right == r {
				return
			}
		}
		all = append(all, Right{Right: r, Path: path, For: what})
	}
	for _, p := range f.Pools {
		at := "pools." + p.Name
		need("read", "queue", p.Queue, at+".queue", "consume")
		need("write", "exchange", "", at+".retry", "retry a job, or return it to its queue without using up its delivery limit")
		need("write", "exchange", amqp.DeadExchange, at+".queue", "publish dead letters")
		if p.Delays {
			need("write", "exchange", "magne.v1.delay.0", at+".retry.delay", "send retries to the delay queues")
		}
		if p.BindsAtStart { // see below for how the permission to bind is tested
			need("write", "exchange", p.Queue, at+".declare", "bind the queue of that name to the delay queues")
			need("read", "queue", delayqueue.DeliverExchange, at+".declare", "bind a queue to the exchange of that name")
		}
	}
	for i := range f.Objects {
		c := &f.Objects[i]
		if c.OfFleet() {
			need("read", "queue", fleet.LeaderQueue, "fleet", "lead the fleet")
			need("configure", "queue", fleet.InboxPrefix+"ID", "fleet", "declare this instance's fleet inbox")
			need("read", "queue", fleet.InboxPrefix+"ID", "fleet", "receive fleet messages")
			need("write", "exchange", fleet.Exchange, "fleet", "send fleet messages")
			// The permission to bind cannot be tested directly. RabbitMQ matches permissions by name
			// only, so test a queue with the exchange's name and an exchange with the queue's name.
			need("read", "queue", fleet.Exchange, "fleet", "bind a queue to the exchange of that name")
			need("write", "exchange", fleet.InboxPrefix+"ID", "fleet", "bind the queue of that name")
		}
		if c.Kind != topology.KindBinding && c.State != topology.Forbidden && c.Name != topology.EntryExchange && !isDelayObject(c) && f.hasMode(c, "create") {
			need("configure", string(c.Kind), c.Name, "pools."+c.Pools[0]+".declare", "declare it (declare: existing and passive need no such right for an object that exists)")
		}
	}
	return all
}

// askAPI fetches everything that the checks need from the management API, and records failed requests
// in Errs.
func askAPI(ctx context.Context, c *management.Client, vhost string) *API {
	a := &API{}
	note := func(err error) bool {
		if err != nil {
			a.Errs = append(a.Errs, err.Error())
		}
		return err == nil
	}
	before := time.Now()
	overview, err := c.Overview(ctx)
	after := time.Now()
	if note(err) {
		a.Overview = &overview
		a.SkewMargin = after.Sub(before)/2 + time.Second // the Date header has only whole seconds
		a.Skew = overview.Clock.Sub(before.Add(after.Sub(before) / 2))
	} else {
		return a // the API is unreachable or has refused the login
	}
	a.Nodes, err = c.Nodes(ctx)
	note(err)
	a.Queues, err = c.Queues(ctx, vhost)
	note(err)
	a.DefaultQueueType, _ = c.DefaultQueueType(ctx, vhost) // not every user may read it, and it matters only before the queues exist
	a.Policies, err = c.Policies(ctx, vhost)
	a.PoliciesKnown = note(err)
	if a.PoliciesKnown {
		a.OperatorPolicies, err = c.OperatorPolicies(ctx, vhost)
		a.PoliciesKnown = note(err)
	}
	return a
}
