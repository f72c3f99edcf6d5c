package magne

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// poolsOf builds one pool for each queue of the jobs that this process runs.
func (o *Options) poolsOf(handled []role) (pools []actors.Pool, err error) {
	var errs []error
	byQueue := map[string][]role{}
	var queues []string
	for _, r := range handled {
		if r.concurrency < 0 || r.timeout < 0 {
			errs = append(errs, fmt.Errorf("job %q: Concurrency (%d) and Timeout (%v) must not be negative", r.name, r.concurrency, r.timeout))
		}
		errs = append(errs, r.checkKeys(o.Logger))
		r.concurrency = cmp.Or(r.concurrency, o.Concurrency)
		r.timeout = cmp.Or(r.timeout, o.Timeout)
		if byQueue[r.queue] == nil {
			queues = append(queues, r.queue)
		}
		byQueue[r.queue] = append(byQueue[r.queue], r)
	}
	for _, queue := range queues {
		p, err := poolOf(byQueue[queue])
		pools = append(pools, p)
		errs = append(errs, err)
	}
	return pools, errors.Join(errs...)
}

// poolOf builds the pool for the jobs of one queue. The pool gets the longest of their timeouts, and a
// job with a shorter one keeps it.
func poolOf(jobs []role) (actors.Pool, error) {
	first := jobs[0]
	p := actors.Pool{
		Name: poolName.Replace(first.queue), Queue: amqp.PriorityQueue(first.queue, first.priorities),
		Codec: codec.JSON{}, Mux: task.NewMux(), Slots: first.concurrency, Unique: map[string]actors.Key{},
		Timeouts: map[string]time.Duration{},
	}
	if !slices.ContainsFunc(jobs, func(r role) bool { return r.timeout == 0 }) {
		p.Timeout = slices.MaxFunc(jobs, func(a, b role) int { return cmp.Compare(a.timeout, b.timeout) }).timeout
	}
	var errs []error
	for _, r := range jobs {
		if p.Mux.Has(r.name) {
			errs = append(errs, fmt.Errorf("two functions for the job %q of the queue %q", r.name, r.queue))
			continue
		}
		if r.concurrency != first.concurrency {
			errs = append(errs, fmt.Errorf("the jobs %q and %q share the workers of the queue %q, but have the Concurrency %d and %d: "+
				"give them the same value, or different queues", first.name, r.name, r.queue, first.concurrency, r.concurrency))
		}
		if r.maxBody > actors.DefaultMaxBody {
			p.MaxBody = max(p.MaxBody, r.maxBody)
		}
		if r.unique != "" {
			p.Unique[r.name] = r.unique
		}
		if r.policy != (task.Policy{}) {
			p.Mux.SetPolicy(r.name, r.policy)
		}
		if r.lenient {
			r.handler = task.IgnoreUnknownFields(r.handler)
		}
		if r.timeout != p.Timeout {
			p.Timeouts[r.name] = r.timeout
		}
		p.Mux.Handle(r.name, r.handler)
	}
	return p, errors.Join(errs...)
}

// enableAdaptivePrefetch lets the prefetch of pools without explicit watermarks rise while tasks are short,
// which is also the default in magne.yaml.
func enableAdaptivePrefetch(pools []actors.Pool) {
	for i := range pools {
		if p := &pools[i]; p.High == 0 && p.Low == 0 {
			p.Rise = cmp.Or(p.Rise, actors.UsualRise)
		}
	}
}

// poolName turns a queue name into a valid pool name.
var poolName = strings.NewReplacer("/", "-", ":", "-")
