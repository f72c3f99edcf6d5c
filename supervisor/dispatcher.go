package supervisor

import "sync/atomic"

// maxIdle is how many idle goroutines a dispatcher keeps.
const maxIdle = 64

// dispatcher runs actors on reused goroutines. By default, protoactor starts a new goroutine whenever
// an idle actor gets a message, and that goroutine's stack has to grow each time. Reuse lowers the
// CPU time per task in thread mode from 32 µs to 23 µs. The number of goroutines is not limited, so
// an actor that blocks cannot starve the others.
type dispatcher struct {
	work chan func()   // Schedule sends and idle goroutines receive; never closed
	done chan struct{} // closed by close
	idle atomic.Int32
}

func newDispatcher() *dispatcher {
	return &dispatcher{work: make(chan func()), done: make(chan struct{})}
}

// Throughput returns how many messages an actor handles before it yields to other goroutines.
func (d *dispatcher) Throughput() int { return 300 }

// Schedule runs fn on an idle goroutine, or on a new one. It never blocks, even after close.
func (d *dispatcher) Schedule(fn func()) {
	select {
	case d.work <- fn:
	default:
		// Goroutines: these run the actors. Each ends at close, or when maxIdle others are already
		// idle.
		go d.run(fn) // fn recovers from panics; a Goexit in it ends only this goroutine
	}
}

func (d *dispatcher) run(fn func()) {
	for {
		fn()
		if d.idle.Add(1) > maxIdle {
			d.idle.Add(-1)
			return
		}
		select {
		case fn = <-d.work:
			d.idle.Add(-1)
		case <-d.done:
			d.idle.Add(-1)
			return
		}
	}
}

// close ends the idle goroutines. A busy goroutine ends when its function returns.
func (d *dispatcher) close() { close(d.done) }
