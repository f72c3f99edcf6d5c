package web

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task/codec"
)

// This file finds the dead-letter queues of all instances.

// deadQueue identifies a dead-letter queue. Pool and Work are empty for the queue of delayed jobs whose destination
// did not exist.
type deadQueue = messages.DeadQueue

// deadQueues returns the dead-letter queues of the pools and then the others, without duplicates. The last one is the
// queue of undelivered delayed jobs.
func deadQueues(pools []control.PoolWork, others []deadQueue) (all []deadQueue) {
	add := func(q deadQueue) {
		switch i := slices.IndexFunc(all, func(known deadQueue) bool { return known.Name == q.Name }); {
		case i < 0:
			all = append(all, q)
		case codec.DramatiqForward(all[i].Work) == q.Work: // a queue of Dramatiq shares it with its delay queue
			all[i] = q
		}
	}
	for i := range pools {
		add(deadQueue{Name: deadQueueOf(&pools[i]), Pool: pools[i].Pool, Work: pools[i].Queue})
	}
	for _, q := range others {
		add(q)
	}
	return append(all, deadQueue{Name: delayqueue.UndeliveredQueue})
}

// deadQueueOf returns the name of a pool's dead-letter queue. Dramatiq pools use their own naming
// scheme.
func deadQueueOf(p *control.PoolWork) string { return cmp.Or(p.DeadQueue, amqp.DeadQueue(p.Queue)) }

// deadQueuesIn returns the dead-letter queues of the pools in a supervision tree.
func deadQueuesIn(n *supervisor.Node) (all []deadQueue) {
	if q := n.Queue; q != nil {
		_, pool, _ := strings.Cut(n.ID, "router:")
		all = append(all, deadQueue{Name: cmp.Or(q.Dead, amqp.DeadQueue(q.Name)), Pool: pool, Work: q.Name})
	}
	for _, child := range n.Children {
		all = append(all, deadQueuesIn(child)...)
	}
	return all
}

// knownDeadQueues returns the dead-letter queues of the pools, and those that other instances have last reported.
// It does not block.
func (p *Page) knownDeadQueues(pools []control.PoolWork) []deadQueue {
	var others []deadQueue
	if report := p.peers.last.Load(); report != nil {
		for _, peer := range report.byID {
			others = append(others, peer.deadQueues...)
		}
	}
	slices.SortFunc(others, func(a, b deadQueue) int { return cmp.Or(cmp.Compare(a.Work, b.Work), cmp.Compare(a.Pool, b.Pool)) })
	return deadQueues(pools, others)
}

// allDeadQueues is like knownDeadQueues, but first asks the other instances unless it has just done so. gaps has a
// sentence for each instance that has not answered.
func (p *Page) allDeadQueues(ctx context.Context) (all []deadQueue, gaps []string) {
	others := p.otherInstances()
	report := p.peers.last.Load()
	isNew := func(in fleet.InstanceStatus) bool {
		_, answered := report.byID[in.ID]
		return !answered && in.Silent.IsZero()
	}
	if len(others) > 0 && (report == nil || time.Since(report.at) > report.pause || slices.ContainsFunc(others, isNew)) {
		report = p.peers.collect(ctx)
		p.peers.last.Store(report)
	}
	for _, in := range others {
		if peer, answered := report.byID[in.ID]; !answered || peer.err != "" {
			gaps = append(gaps, fmt.Sprintf("The dead letters of pools that run only on %s may be missing: %s.", in.Name, cmp.Or(peer.err, "it has not answered")))
		}
	}
	return p.knownDeadQueues(p.o.Source.Work().Pools), gaps
}

func (p *Page) otherInstances() []fleet.InstanceStatus {
	if p.o.Source.Fleet == nil {
		return nil
	}
	status := cmp.Or(p.o.Source.Fleet(), &fleet.Status{})
	return slices.DeleteFunc(slices.Clone(status.Instances), func(in fleet.InstanceStatus) bool { return in.ID == status.Self })
}

// findDeadQueue returns the first dead-letter queue that matches. It asks other instances only for an unknown one.
func (p *Page) findDeadQueue(ctx context.Context, matches func(deadQueue) bool) (deadQueue, bool) {
	all := p.knownDeadQueues(p.o.Source.Work().Pools)
	if !slices.ContainsFunc(all, matches) {
		all, _ = p.allDeadQueues(ctx)
	}
	if i := slices.IndexFunc(all, matches); i >= 0 {
		return all[i], true
	}
	return deadQueue{}, false
}
