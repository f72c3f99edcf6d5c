package appconfig

import (
	"context"
	"errors"
	"maps"
	"math"
	"strconv"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/queuemode"
)

// This file finds the priorities of the pools that leave them to their program. The priorities of a queue cannot
// change, so an existing queue decides. Only for a new one is the program loaded before its workers are.

// QueueLooker is the part of amqp.Admin that compares queues.
type QueueLooker interface {
	LookQueue(ctx context.Context, want amqp.QueueSpec) (amqp.Seen, error)
}

// Priorities holds what has been found, by queue. The zero value is empty.
type Priorities struct {
	// ForTopology includes the pools with declare: passive, whose queues `topology apply` creates.
	ForTopology bool
	// Loading, if not nil, is called before Find needs the program of a pool.
	Loading func(pool string)

	queues map[string]foundPriorities
}

type foundPriorities struct {
	most    int
	isGuess bool // the broker could not be asked, so the queue may exist with others
}

// Clone returns a copy that Find may change.
func (all *Priorities) Clone() Priorities {
	return Priorities{all.ForTopology, all.Loading, maps.Clone(all.queues)}
}

// Covers reports whether the queue of a pool gets the priorities that have been found.
func (all *Priorities) Covers(f *config.File, p *config.Pool) bool {
	return f.LeavesPriorities(p) || all.ForTopology && f.NeedsProgramPriorities(p)
}

// Find adds the queues of f that are not known yet. pools are the options of f. admin is nil if the broker is
// unreachable. failed is called for a pool whose program could not be loaded. Its queue gets no priorities.
func (all *Priorities) Find(ctx context.Context, admin QueueLooker, f *config.File, pools []actors.Pool, failed func(pool string)) {
	if all.queues == nil {
		all.queues = map[string]foundPriorities{}
	}
	var programs Programs
	for _, p := range all.Unknown(f) {
		most, err := ExistingPriorities(ctx, admin, p)
		found := foundPriorities{most: most, isGuess: err != nil && !errors.Is(err, errNoQueue)}
		if found.isGuess && !f.LeavesPriorities(p) { // the pool accepts any existing queue, and may not be allowed to ask
			continue
		}
		if err != nil {
			if all.Loading != nil {
				all.Loading(p.Name)
			}
			if program := programs.Of(ctx, pools, p.Name); program != nil {
				found.most = min(program.Priorities, math.MaxUint8)
			} else if ctx.Err() == nil {
				failed(p.Name)
			}
		}
		if ctx.Err() == nil {
			all.queues[p.Queue] = found
		}
	}
}

// Unknown returns the pools of f for which Find has work.
func (all *Priorities) Unknown(f *config.File) (pools []*config.Pool) {
	for i := range f.Pools {
		p := &f.Pools[i]
		if _, known := all.queues[p.Queue]; !known && all.Covers(f, p) {
			pools = append(pools, p)
		}
	}
	return pools
}

// Queue returns the queue of a pool of f, with the priorities that have been found.
func (all *Priorities) Queue(f *config.File, p *config.Pool) broker.Queue {
	if !all.Covers(f, p) {
		return p.BrokerQueue()
	}
	found := all.queues[p.Queue]
	q := withPriorities(p, found.most)
	if found.isGuess {
		return asItExists(q)
	}
	return q
}

func withPriorities(p *config.Pool, most int) broker.Queue {
	changed := *p
	changed.Priorities = most
	return changed.BrokerQueue()
}

// lookTimeout limits the wait for a broker that does not answer.
const lookTimeout = 10 * time.Second

var (
	errNoQueue  = errors.New("the queue does not exist")
	errNotAsked = errors.New("the broker has not said how the queue is declared")
)

// ExistingPriorities returns the priorities of a pool's queue on the broker. It returns 0 for a queue that differs in
// other ways, which the pool's declaration reports.
func ExistingPriorities(ctx context.Context, admin QueueLooker, p *config.Pool) (int, error) {
	if admin == nil {
		return 0, errNotAsked
	}
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	for most := range 2 { // a refusal names the priorities only if the type of the queue is right
		q := withPriorities(p, most)
		seen, err := admin.LookQueue(ctx, amqp.QueueSpec{Name: q.Name, Durable: q.Durable, Args: q.Args})
		switch {
		case err != nil:
			return 0, err
		case seen.Presence == amqp.Missing:
			return 0, errNoQueue
		case seen.Presence == amqp.Hidden:
			return 0, errNotAsked
		case seen.Presence == amqp.Same:
			return most, nil
		}
		if n, err := strconv.Atoi(queuemode.ExistingPriorities(seen.Words)); err == nil {
			return n, nil
		}
	}
	return 0, nil
}
