package actors

import "runtime"

// This file runs the tasks of a worker in mode Thread.

func (w *worker) startThread() {
	w.thread = make(chan *run, 1)
	// Goroutines: one runs the tasks, and ends with the worker or after an abandoned task. run recovers from a
	// panic and reports it to the router.
	go w.runThread(w.thread)
}

// toThread passes x to the worker's thread. The channel is full only if the thread is stuck and a
// revoked run is still waiting for it. In that case the thread is replaced.
func (w *worker) toThread(x *run) {
	select {
	case w.thread <- x:
	default:
		w.onAbandon()
		w.thread <- x
	}
}

// onAbandon replaces the thread that an abandoned task is blocking. The old thread ends if the task
// ever does.
func (w *worker) onAbandon() {
	if w.thread != nil {
		w.releaseThread()
		w.startThread()
	}
}

// releaseThread lets the thread end when its task does.
func (w *worker) releaseThread() {
	if w.thread != nil {
		close(w.thread)
		w.thread = nil
	}
}

// runThread executes runs on a dedicated OS thread. The thread is never unlocked, so it ends with the
// goroutine, and any thread-local state of a C library ends with it.
func (w *worker) runThread(runs <-chan *run) {
	runtime.LockOSThread()
	closed := false
	defer func() {
		if !closed {
			go w.runThread(runs) // a handler ended this goroutine with runtime.Goexit
		}
	}()
	for x := range runs {
		w.run(x)
	}
	closed = true
}
