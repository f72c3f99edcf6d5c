package multiproc

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/internal/chans"
	"github.com/magne-actors/magne-actors/internal/guard"
	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

const (
	// abortTimeout is how long a replica has to exit in a forced shutdown before it is killed.
	abortTimeout = 3 * time.Second
	// slowRestartDelay is the wait before restarting a replica whose configuration is invalid or
	// whose broker refuses access.
	slowRestartDelay = 30 * time.Second

	maxLine  = 4 << 20 // the longest log line in bytes; it may contain a worker's longest line twice
	maxExits = 5       // how many past exits are kept
)

// replica is the state of one replica, which outlives the restarts of its process.
type replica struct {
	g      *Group
	number int
	id     string
	client control.Client

	proc      atomic.Pointer[osproc.Proc]   // the current process, or nil
	up        atomic.Bool                   // whether the current process has finished starting
	everUp    atomic.Bool                   // whether any of the replica's processes has finished starting
	tree      atomic.Pointer[cachedTree]    // the last tree fetched from the current process
	exits     atomic.Pointer[[]osproc.Exit] // the most recent exits, oldest first
	crashes   atomic.Pointer[[]crash]       // its recent crashes, oldest first; nil before the first
	spawned   atomic.Int64                  // the number of processes started so far
	stopErr   atomic.Pointer[error]         // set if the last graceful shutdown failed
	overrides overrides

	gaveUp int // consecutive exits with status exitGaveUp; used only by run
}

func newReplica(g *Group, number int) *replica {
	m := &replica{g: g, number: number, id: nodeID(number), overrides: overrides{all: map[string][]override{}}}
	m.client = control.Client{Socket: socketPath(g.o.Dir, number)}
	m.exits.Store(new([]osproc.Exit))
	return m
}

// run is the supervised function: it starts one process and waits for it to exit.
func (m *replica) run(ctx context.Context) error {
	if chans.IsClosed(m.g.draining) {
		<-ctx.Done()
		return nil
	}
	p, err := m.start(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", m.id, err)
	}
	life, over := context.WithCancel(context.WithoutCancel(ctx))
	following := m.follow(life)
	asked := m.await(ctx, p)
	over()
	following.Wait()
	exit := p.Exit()
	m.ended(exit)
	if !asked {
		return m.handleExit(ctx, exit)
	}
	m.stopped(exit)
	<-ctx.Done() // returning before ctx ends would count as a failure
	return nil
}

func (m *replica) start(ctx context.Context) (*osproc.Proc, error) {
	m.up.Store(false)
	m.stopErr.Store(nil)
	p, err := m.g.o.Host.Start(ctx, osproc.Spec{
		Command: m.g.o.Command,
		Env:     Environ(m.g.o.Environ, m.number, m.client.Socket),
		Log:     osproc.Log{Func: m.forwardLine, MaxLine: maxLine},
		Scope:   osproc.ScopeGroup, // leave cgroups to the replica, which uses them for its workers
	})
	if err != nil {
		return nil, err
	}
	m.proc.Store(p)
	m.spawned.Add(1)
	m.g.log.Info("replica started", "copy", m.number, "pid", p.PID())
	return p, nil
}

// await blocks until the process has exited, and stops it if a shutdown begins. It reports whether
// the process was asked to stop.
func (m *replica) await(ctx context.Context, p *osproc.Proc) (asked bool) {
	select {
	case <-p.Done():
		return false
	case <-ctx.Done():
	case <-m.g.draining:
	case <-m.g.aborted:
	}
	m.stop(p)
	return true
}

// stop sends SIGTERM, or after Abort that call's signal. If the process does not exit in time, stop
// kills it and its children. The first two signals go only to the replica, which stops its own
// workers.
func (m *replica) stop(p *osproc.Proc) {
	grace := m.g.o.Grace
	if !chans.IsClosed(m.g.aborted) {
		_ = p.Signal(syscall.SIGTERM) // the process may already have exited
		if waitExit(p, grace, m.g.aborted) {
			return
		}
	}
	if chans.IsClosed(m.g.aborted) {
		_ = p.Signal(syscall.Signal(m.g.signal.Load()))
		if waitExit(p, abortTimeout, nil) {
			return
		}
	}
	p.Kill()
	<-p.Done()
}

// waitExit waits until the process exits, limit passes or hurry is closed. It reports whether the
// process has exited.
func waitExit(p *osproc.Proc, limit time.Duration, hurry <-chan struct{}) bool {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-p.Done():
		return true
	case <-timer.C:
	case <-hurry:
	}
	return false
}

// ended records the exit of the current process.
func (m *replica) ended(exit osproc.Exit) {
	old := *m.exits.Load()
	list := append(append([]osproc.Exit{}, old[max(0, len(old)-maxExits+1):]...), exit)
	m.exits.Store(&list)
	m.up.Store(false)
	m.tree.Store(nil)
	m.proc.Store(nil)
}

// stopped logs the exit of a process that was asked to stop, and records an error if the exit was not
// clean.
func (m *replica) stopped(exit osproc.Exit) {
	if exit.Code == 0 && exit.Signal == 0 || chans.IsClosed(m.g.aborted) {
		m.g.log.Info("replica stopped", "copy", m.number, "pid", exit.PID, "exit", exit.String())
		return
	}
	err := fmt.Errorf("%s did not shut down gracefully: %s; its running jobs return to their queues", m.id, exit)
	m.g.log.Warn("replica did not shut down gracefully", "copy", m.number, "pid", exit.PID, "exit", exit.String())
	m.stopErr.Store(&err)
}

// handleExit deals with an exit that was not requested. If it returns an error, the supervisor
// restarts the replica.
func (m *replica) handleExit(ctx context.Context, exit osproc.Exit) error {
	message, hint := exitReason(exit.Tail)
	if m.g.o.Burst && exit.Code == 0 {
		if m.g.undone.Add(-1) == 0 {
			close(m.g.finished)
		}
		<-ctx.Done()
		return nil
	}
	spec := &m.g.o.Replicas
	m.gaveUp = countGaveUp(m.gaveUp, exit, sinceGaveUp*spec.Period)
	err := fmt.Errorf("%s: %s", m.id, exit)
	if message != "" {
		err = fmt.Errorf("%w; the last error that it logged: %s", err, message)
	}
	m.noteCrash(exit, err)
	switch decide(exit.Code, m.everUp.Load(), m.gaveUp > max(spec.Intensity, 0)) {
	case giveUp:
		if message == "" {
			message = exit.String()
		}
		m.g.fail(&ExitError{Replica: m.number, Code: exit.Code, Message: message, Hint: hint})
		<-ctx.Done()
		return nil
	case pause:
		m.g.log.Error("replica cannot restart; retrying periodically", "copy", m.number, "err", err, "every", slowRestartDelay)
		sleep(ctx, slowRestartDelay)
		if ctx.Err() != nil {
			return nil
		}
	case restart:
	}
	return err
}

// countGaveUp returns how many times in a row the replica has exited because its own root supervisor
// gave up. The count restarts if the process ran for longer than long.
func countGaveUp(before int, exit osproc.Exit, long time.Duration) int {
	switch {
	case exit.Code != exitGaveUp || exit.Signal != 0:
		return 0
	case exit.Ended.Sub(exit.Started) > long:
		return 1
	}
	return before + 1
}

// decision says what to do about a replica that has exited.
type decision uint8

const (
	restart decision = iota // let the supervisor restart it
	pause                   // restart it after slowRestartDelay, while the other replicas keep running
	giveUp                  // shut down the whole instance
)

// decide chooses what to do after an exit with the given status. ever is true if the replica has once
// finished starting, and tooOften if its own supervisor has given up too many times in a row.
func decide(code int, ever, tooOften bool) decision {
	switch {
	case code == exitGaveUp && tooOften:
		return giveUp
	case code != exitConfig && code != exitDenied:
		return restart
	case ever:
		return pause
	}
	return giveUp
}

// follow starts the goroutines that monitor the process. They run until life ends.
func (m *replica) follow(life context.Context) *sync.WaitGroup {
	all := new(sync.WaitGroup)
	for _, work := range []func(context.Context){m.awaitUp, m.events} {
		all.Add(1)
		// Goroutines: each ends with life.
		guard.Go(func() { work(life); all.Done() }, func(err error) {
			m.g.log.Error("cannot monitor the replica's state and events", "copy", m.number, "err", err)
			all.Done()
		})
	}
	return all
}

// awaitUp polls the process until it has finished starting and the operators' earlier commands have
// been replayed to it.
func (m *replica) awaitUp(life context.Context) {
	replayed := false
	for wait := pollInterval; life.Err() == nil; wait = min(2*wait, time.Second) {
		tree, err := m.fetchTree(life)
		if err == nil && !replayed {
			replayed = m.replay(life) == nil
		}
		if err == nil && replayed && Started(tree) {
			m.up.Store(true)
			m.everUp.Store(true)
			return
		}
		sleep(life, wait)
	}
}

// pollInterval is the initial interval for polling a starting replica.
const pollInterval = 25 * time.Millisecond

// events forwards the replica's events to Options.Events.
func (m *replica) events(life context.Context) {
	const wait = 20 * time.Second
	for after := uint64(0); life.Err() == nil; {
		list, err := m.client.EventsOf(life, control.Query{After: after, Wait: wait})
		for _, e := range list {
			after = e.Seq
			e.ID = control.At(e.ID, m.number)
			if m.g.o.Events != nil {
				m.g.o.Events.Add(e.Event)
			}
		}
		if err != nil {
			sleep(life, 4*pollInterval)
		}
	}
}

// sleep blocks for d, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
