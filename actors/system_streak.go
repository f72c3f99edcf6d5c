package actors

import (
	"sync/atomic"
	"time"
)

// streak counts the attempts that have ended in one way since the last success. The router writes it,
// and any goroutine may read it.
type streak struct {
	count, since atomic.Int64
	lastError    atomic.Pointer[string]
}

func (s *streak) add(err error) {
	if s.count.Load() == 0 {
		s.since.Store(time.Now().UnixNano())
	}
	s.lastError.Store(new(errorText(err)))
	s.count.Add(1)
}

func (s *streak) end() {
	if s.count.Load() > 0 {
		s.count.Store(0)
	}
}

// read returns the length of the streak and when it began. The last error is kept after it has ended.
func (s *streak) read() (count int64, since time.Time, lastError string) {
	if count = s.count.Load(); count > 0 {
		since = time.Unix(0, s.since.Load())
	}
	if text := s.lastError.Load(); text != nil {
		lastError = *text
	}
	return count, since, lastError
}

// maxFailingTasks limits failingTasks, because publishers choose the names of tasks.
const maxFailingTasks = 1000

// failingTasks tracks since when each task has had only failed attempts, so that a task that is down
// is noticed although other tasks of the pool succeed. Any goroutine may call read. Only the router
// calls the other methods.
type failingTasks struct {
	since     map[string]time.Time
	last      string                    // the task of the last failed attempt
	lastSince atomic.Pointer[time.Time] // since[last]; nil once that task has succeeded
}

func (f *failingTasks) failed(name string) {
	since, failing := f.since[name]
	if !failing {
		if f.since == nil || len(f.since) >= maxFailingTasks {
			f.since = map[string]time.Time{}
		}
		since = time.Now()
		f.since[name] = since
	}
	f.last = name
	f.lastSince.Store(&since)
}

func (f *failingTasks) succeeded(name string) {
	if _, failing := f.since[name]; !failing {
		return
	}
	delete(f.since, name)
	if name == f.last {
		f.lastSince.Store(nil)
	}
}

func (f *failingTasks) read() time.Time {
	if since := f.lastSince.Load(); since != nil {
		return *since
	}
	return time.Time{}
}
