package actors

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
)

// This file records crashes. A crash that ends the worker's actor is counted and reported by the
// supervisor. Any other crash is a local restart, which is counted and reported here in the same way.

// localRestarts counts the crashes that one node has handled without its supervisor. Any goroutine may
// use it.
type localRestarts struct {
	count atomic.Int64
	last  atomic.Pointer[string] // nil if there was none, or if the supervisor has a newer error
}

// onDown is called when the node's actor has exited.
func (l *localRestarts) onDown(e supervisor.Exit) {
	if e.Err != nil {
		l.last.Store(nil)
	}
}

func (l *localRestarts) inspect(n *supervisor.Node) {
	n.LocalRestarts = l.count.Load()
	*n.Restarts += n.LocalRestarts
	if text := l.last.Load(); text != nil {
		n.LastError = *text
	}
}

// restartedLocally counts a crash that the supervisor does not see, and emits e as its event.
func (p *pool) restartedLocally(l *localRestarts, e supervisor.Event) {
	l.last.Store(&e.Error)
	l.count.Add(1)
	if p.notify != nil {
		e.Time = time.Now()
		e.Type = EventCrashed
		p.notify(e)
	}
}

// processCrashes returns the function that records the crashes of the processes of a node.
func (p *pool) processCrashes(l *localRestarts, id, kind string) func(process.Crash) {
	return func(c process.Crash) {
		p.outcomes.noteCrash(c)
		if c.Replaced {
			p.restartedLocally(l, supervisor.Event{ID: id, Kind: kind, Error: c.Exit})
		}
	}
}

// reportPanic records the panic of a task, if there was one. With CrashWorker it makes the worker fail, unless
// another task has already done that.
func (w *worker) reportPanic(v *disposition) {
	if v.stack == nil {
		return
	}
	err := panicOf(v)
	if w.pool.OnPanic == CrashWorker && w.crash(err) {
		return
	}
	w.pool.outcomes.panics.Add(1)
	w.pool.outcomes.noteCrash(process.Crash{Exit: errorText(err)})
	w.pool.restartedLocally(&w.row.restarts, supervisor.Event{ID: w.pool.workerID(w.index), Kind: treenode.Worker, Error: errorText(err), Err: err})
}

// panicOf rebuilds the error of a task's panic from a disposition that has been flattened.
func panicOf(v *disposition) error {
	return &supervisor.PanicError{Value: strings.TrimPrefix(v.err.Error(), "panic: "), Stack: v.stack}
}
