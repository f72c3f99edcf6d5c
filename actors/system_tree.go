package actors

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/internal/restart"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// children returns the children of the root, with the broker actor first and the outbox relays last.
// Each pool has its own supervisor, so that a crash in it restarts no other pool.
func (s *System) children() []supervisor.Child {
	var pools []supervisor.Child
	for _, g := range groupsOf(s.pools.all()) {
		pools = append(pools, g.children()...)
	}
	for _, p := range s.pools.all() {
		pools = append(pools, p.child())
	}
	children := []supervisor.Child{
		{
			ID: "broker", Kind: treenode.Broker,
			Producer: func() actor.Actor {
				return &brokerActor{pools: &s.pools, ackTimeout: ackTimeout{s.opts.AckTimeout}, ready: func() { s.pools.noteReady(s.ready) }, connection: connection{
					dialer: s.opts.Dialer, reconnect: restart.Backoff(s.opts.Reconnect), log: s.log,
					system: s.system, stop: &s.stop, status: &s.status, denied: s.failed.deny,
					notify: s.opts.Observe, spool: s.opts.Spool,
				}}
			},
			Up:      func(pid *actor.PID, _ int) { s.broker.pid.Store(pid) },
			Inspect: s.status.inspect,
		},
		s.poolsChild(pools),
	}
	for _, service := range s.opts.Services {
		children = append(children, supervisor.Child{
			ID: service.ID, Kind: service.Kind, Producer: supervisor.Service(s.log, service.Run), Inspect: service.Inspect,
		})
	}
	for _, o := range s.opts.Outboxes {
		children = append(children, s.relayChild(o))
	}
	return children
}

// poolsChild returns the supervisor of all pools.
func (s *System) poolsChild(pools []supervisor.Child) supervisor.Child {
	spec := *s.opts.PoolsSupervisor
	spec.OnExhausted = escalateImmediately(spec.OnExhausted)
	started := sync.OnceFunc(func() { close(s.poolsStarted) })
	return supervisor.Child{ID: "pools", Kind: treenode.Supervisor, Children: pools, Supervisor: &spec, Up: func(*actor.PID, int) { started() }}
}

// escalateImmediately makes an escalated failure count at one level only, that of
// Options.PoolsSupervisor. If every level retried it, the backoffs would keep it from ever reaching
// the root.
func escalateImmediately(o supervisor.OnExhausted) supervisor.OnExhausted {
	if o == supervisor.Escalate {
		return supervisor.EscalateAtOnce
	}
	return o
}

// failure passes Run the error with which it shuts down, which is nil after a successful burst. Its
// capacity is 1.
type failure chan error

// send does not block. Only the first error counts.
func (f failure) send(err error) {
	select {
	case f <- err:
	default:
	}
}

// deny ends Run because the broker has refused our first connection.
func (f failure) deny(err error) { f.send(fmt.Errorf("connect to the broker: %w", err)) }

// child returns a pool's subtree: the router, followed by the supervisor of the workers, which is
// restarted whenever the router is.
func (p *pool) child() supervisor.Child {
	workers := *p.Supervise
	workers.Strategy = supervisor.Dynamic
	pair := &supervisor.Spec{
		Strategy: supervisor.RestForOne, Intensity: 3, Period: time.Minute,
		Backoff: workers.Backoff, OnExhausted: workers.OnExhausted,
	}
	if workers.OnExhausted == supervisor.ParkAndRetry {
		pair.OnExhausted = supervisor.Escalate // a router depends on nothing that could come back
		if p.burst != nil {                    // burst mode must end
			workers.OnExhausted = supervisor.Escalate
		}
	}
	workers.OnExhausted = escalateImmediately(workers.OnExhausted)
	child := supervisor.Child{ID: p.Name, Kind: treenode.Supervisor, Supervisor: pair, Up: p.onPairUp, Down: p.onPairDown}
	if p.burst != nil { // a pool that gives up stays down, so that the others can finish
		child.Restart = supervisor.Transient
	}
	child.Children = []supervisor.Child{
		p.routerChild(),
		{
			ID: "pool:" + p.Name, Kind: treenode.Pool, Supervisor: &workers, Size: int(p.size.Load()),
			Template: p.workerChild, Up: p.onUp, Down: p.onDown, Parked: p.onParked, Inspect: p.inspectWorkers,
		},
	}
	if p.Companion != nil { // the sidecar process stops after the workers
		child.Children = slices.Insert(child.Children, 1, p.Companion.child(p))
	}
	if p.Size != nil {
		child.Children = append(child.Children, p.scalerChild())
	}
	return child
}

func (p *pool) routerChild() supervisor.Child {
	return supervisor.Child{
		ID: "router:" + p.Name, Kind: treenode.Router,
		Producer: func() actor.Actor { return &router{pool: p} },
		Up: func(pid *actor.PID, _ int) {
			p.router.pid.Store(pid)
			p.toRouter(&sweep{})           // finds tasks that ended while there was no router
			p.toRouter(&watermarksMoved{}) // the router got no messages until its address was stored
			p.send(p.broker, &routerUp{p})
		},
		Down:    func(supervisor.Exit) { p.send(p.broker, &routerDown{p}) },
		Inspect: p.inspectRouter,
	}
}

// workerChild returns the specification of worker n, counted from 1.
func (p *pool) workerChild(n int) supervisor.Child {
	i := n - 1
	state := p.grow(i)
	others := int(p.scaling.growsFrom.Load())
	state.isNew.Store(others > 0)
	state.optional.Store(others > 0 && p.Mode == Process) // its program may be broken while the others are healthy
	state.surplus.Store(false)
	c := supervisor.Child{
		ID: p.workerID(i), Kind: treenode.Worker, Restart: p.WorkerRestart, Shutdown: p.WorkerShutdown, Optional: state.optional.Load(),
		Producer: func() actor.Actor { return p.worker(i) },
		Up: func(pid *actor.PID, _ int) {
			state.optional.Store(false)
			p.toRouter(&workerUp{i, state.starts.Add(1), pid})
		},
		Down: func(e supervisor.Exit) {
			state.restarts.onDown(e)
			p.toRouter(&workerDown{i, state.starts.Load()})
		},
		Inspect: p.inspectWorker(i),
	}
	if state.slot != nil {
		c.Kind = treenode.Slot
		c.Kill = func(*actor.PID, int) { _ = state.slot.Kill() } // fails only if the process has already exited
	}
	return c
}

// onDown parks a pool whose workers or router have exceeded their restart limit. The pool consumes
// nothing until an operator restarts it. onUp ends that when the workers' supervisor is up. The
// pool's own supervisor is no evidence: it also counts as up if the workers gave up while it was
// starting.
func (p *pool) onDown(e supervisor.Exit) {
	p.retrying.Store(false)
	if e.Parked {
		p.setParked(true)
	}
}

// onParked parks a pool that keeps retrying, or lets it resume.
func (p *pool) onParked(parked bool) {
	p.retrying.Store(parked)
	p.setParked(parked)
}

func (p *pool) setParked(parked bool) {
	if p.parked.Swap(parked) != parked {
		p.send(p.broker, &intakeChanged{pool: p})
	}
}

func (p *pool) onPairUp(*actor.PID, int) { p.gaveUp.Store(nil) }

func (p *pool) onPairDown(e supervisor.Exit) {
	if exhausted, ok := errors.AsType[*supervisor.ExhaustedError](e.Err); ok {
		var err error = exhausted
		p.gaveUp.Store(&err)
	}
	p.onDown(e)
}

func (p *pool) onUp(*actor.PID, int) {
	p.setParked(false)
	p.checkSurplusLater()
}
