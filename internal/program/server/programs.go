package server

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/chans"
	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/program/appconfig"
)

// This file gives the pools with the key program the priorities and outboxes of their code.

// dialTimeout limits how long a start or a reload waits for a connection, to ask which queues exist.
const dialTimeout = 5 * time.Second

// programs holds what is known about the code of the pools.
type programs struct {
	log      *slog.Logger
	dialer   broker.Dialer
	isApp    bool          // the instance runs a Celery or Dramatiq command, and may use another broker than the outbox's jobs
	reported chan struct{} // note sends without blocking, and the reloader receives
	reports  atomic.Int64  // how often workers have reported other outboxes than before
	followed atomic.Int64  // how many of these reports have been applied

	mu         sync.Mutex // guards the rest, which `diff` reads during a reload
	priorities appconfig.Priorities
	outboxes   map[string]map[string]string // by pool; see mwp.Settings
	warned     map[[2]string]bool           // by pool and message
}

func newPrograms(in *instance) *programs {
	return &programs{
		log: in.log, dialer: in.options.Dialer, isApp: in.app != nil, reported: make(chan struct{}, 1),
		outboxes: map[string]map[string]string{}, warned: map[[2]string]bool{},
	}
}

// lacks reports whether f has queues whose priorities are not known yet.
func (p *programs) lacks(f *config.File) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.priorities.Unknown(f)) > 0
}

// find learns the priorities of the queues that f adds. It may load programs. Only one goroutine may call it.
func (p *programs) find(ctx context.Context, f *config.File, pools []actors.Pool) {
	p.mu.Lock()
	found := p.priorities.Clone()
	p.mu.Unlock()
	var looker appconfig.QueueLooker
	dialer, _ := p.dialer.(amqp.Dialer) // the program has no other kind
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if admin, err := dialer.Admin(dialing); err == nil { // otherwise the pools report the error
		defer admin.Close(ctx)
		looker = admin
	}
	found.Loading = func(pool string) { p.log.Info("loading the program to find the priorities of its queue", "pool", pool) }
	found.Find(ctx, looker, f, pools, func(pool string) {
		p.log.Warn("the program could not be loaded to find its priorities, so a new queue gets none", "pool", pool)
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	p.priorities = found
}

// delayBurst keeps a burst from ending between a worker's report and the start of the relays for its outboxes.
func (p *programs) delayBurst(o *actors.Options) {
	waiting := o.Burst
	o.Burst = func(ctx context.Context, queue string) (int, error) {
		if p.followed.Load() != p.reports.Load() {
			return 0, errors.New("the outboxes of a program have no relay yet")
		}
		return waiting(ctx, queue)
	}
}

// attach gives the pools of f their priorities.
func (p *programs) attach(f *config.File, pools []actors.Pool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range pools {
		if pool := poolIn(f, pools[i].Name); pool != nil && f.LeavesPriorities(pool) {
			pools[i].Queue = p.priorities.Queue(f, pool)
		}
	}
}

// note takes the report of a worker that has started. It does not block.
func (p *programs) note(f *config.File, name string, q *broker.Queue, s mwp.Settings) {
	pool := poolIn(f, name)
	if pool == nil || pool.Program == "" {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if f.LeavesPriorities(pool) && int(q.MaxPriority()) < min(s.Priorities, math.MaxUint8) {
		p.warnOnce(pool, "the queue exists with fewer priorities than the program's Jobs has, so urgent jobs may not run first",
			"queue", q.Name, "priorities", q.MaxPriority(), "wanted", s.Priorities,
			"do", "give the pool and the code a new queue, or delete this one while it is empty and no instance consumes it")
	}
	if pool.Process.User != "" && len(s.Outboxes) > 0 { // the instance would open what a less privileged user has named
		if len(f.Outboxes) == 0 && f.OutboxOfVariable() == "" && !f.RefusesOutboxes() {
			p.warnOnce(pool, "the outbox of a pool with process.user is relayed only if the configuration names it",
				"do", "add it under outboxes, or write `outboxes: {}` if it is unused or another instance relays it")
		}
		return
	}
	if !maps.Equal(p.outboxes[pool.Name], s.Outboxes) {
		p.outboxes[pool.Name] = s.Outboxes
		p.reports.Add(1)
		chans.Notify(p.reported)
	}
}

func (p *programs) warnOnce(pool *config.Pool, message string, attributes ...any) {
	if key := [2]string{pool.Name, message}; !p.warned[key] {
		p.warned[key] = true
		p.log.Warn(message, append([]any{"pool", pool.Name}, attributes...)...) //nolint:sloglint // the callers pass constants
	}
}

// withOutboxes returns f with the outboxes of its programs.
func (p *programs) withOutboxes(f *config.File) *config.File {
	p.mu.Lock()
	defer p.mu.Unlock()
	var code []map[string]string
	for i := range f.Pools {
		if f.Pools[i].Program != "" {
			code = append(code, p.outboxes[f.Pools[i].Name])
		}
	}
	all := *f
	if !f.RefusesOutboxes() && !p.isApp {
		all.Outboxes = appconfig.AllOutboxes(f.Outboxes, f.OutboxOfVariable().Reveal(), code)
	}
	return &all
}
