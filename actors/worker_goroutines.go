package actors

import "time"

// This file tunes how many goroutines a worker starts for its tasks, and how large their stacks become.
//
// Goroutines: spawnRunner starts one that ends when w.tasks is empty.

// spawnRunner starts a goroutine for the runs in w.tasks, unless one is already starting.
func (w *worker) spawnRunner() {
	if !w.spawning.Load() && !w.spawning.Swap(true) {
		go w.runTasks()
	}
}

// runTasks runs the runs in w.tasks until the channel is empty. Before each, it starts another
// goroutine for the remaining ones, so that no task waits for another to end.
func (w *worker) runTasks() {
	growStack(0)
	w.spawning.Store(false)
	for {
		select {
		case x := <-w.tasks:
			if len(w.tasks) > 0 {
				w.spawnRunner()
			}
			w.run(x)
		default:
			return
		}
	}
}

// growStack grows a new goroutine's stack to the 4 KiB that every task needs. Growing costs time for
// each frame on the stack, so it is cheapest at the start.
//
//go:noinline
func growStack(i int) byte {
	var frame [1536]byte
	return frame[i]
}

// If none of the last longStreak tasks of a worker has ended within shortTask, the worker expects its
// next task to wait for something.
const (
	longStreak = 32
	shortTask  = time.Millisecond
)
