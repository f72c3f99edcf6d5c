package appconfig

import (
	"cmp"
	"slices"
)

// This file translates Celery's execution pools (-P or worker_pool) into processes and concurrency.

// maxConcurrency is the most tasks that one worker process can run concurrently.
const maxConcurrency = 10_000

// Concurrent reports whether a Celery application runs several tasks in each process.
func (a *App) Concurrent() bool { return a.Pool == "gevent" || a.Pool == "threads" }

// withPool returns w with the processes and threads that the application's execution pool needs.
// With gevent and threads, Celery's -c is the number of tasks in one process, not of processes.
func (w Wishes) withPool(a *App) Wishes {
	switch {
	case a.Pool == "solo":
		w.Concurrency = 1
		w.Least = 0
	case a.Concurrent():
		tasks := processes(a, w) * cmp.Or(w.Processes, 1)
		w.Concurrency = max(w.Processes, ceilDiv(tasks, maxConcurrency))
		w.Threads = ceilDiv(tasks, w.Concurrency)
		w.Least = 0
	}
	if a.Pool == "gevent" && !slices.Contains(w.Command, "-P") { // the worker must patch before it can read worker_pool
		if w.Command == nil {
			w.Command = []string{"python3", "-m", "magne_actors.celery", "worker", "-A", a.Name}
		}
		w.Command = slices.Concat(w.Command, []string{"-P", "gevent"})
	}
	return w
}

func ceilDiv(a, b int) int { return (a + b - 1) / b }

// sharedSize returns the size of each pool of an application with several queues. w is the result of
// withPool. The framework's processes serve all queues, so the pools share them according to load.
// Each queue keeps one process, so the pools that limit concurrent tasks also share that limit.
func sharedSize(a *App, w Wishes) *size {
	s := &size{Min: 1, Max: processes(a, w), Share: a.Framework}
	if a.Pool == "solo" || a.Concurrent() {
		s.Running = s.Max * max(w.Threads, 1)
	}
	return s
}
