package poison

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	firstLimit = 5 * time.Second
	maxLimit   = 10 * time.Minute
	// gather is how long the first poison message waits for the others to be redelivered.
	gather = 500 * time.Millisecond
)

// Check is the run of one suspected poison message.
type Check struct {
	Pool    string
	Crashes int   // crashes that it has been running in, beyond those that made it a poison message
	Started int64 // when it last started

	listed   bool      // it has not passed yet
	admitted time.Time // when it was allowed to start; zero until then
}

// Limit returns how long the poison message waits for other jobs to end, and how long its check lasts.
func (t *Check) Limit() time.Duration { return min(firstLimit<<min(t.Crashes, 10), maxLimit) }

// Checks holds the poison messages of an instance. The zero value is empty.
type Checks struct {
	active atomic.Bool // there is a poison message that has not passed

	// Mutex: the routers share the checks. It is held only to compute.
	mu      sync.Mutex
	waiting []*Check // in the order of their starts, so the next one is last
	running []*Check
	passed  int
	since   time.Time // when the next poison message began to wait for the instance
}

// Active reports whether there is any poison message that has not passed.
func (s *Checks) Active() bool { return s.active.Load() }

// Add adds a poison message that has arrived.
func (s *Checks) Add(t *Check, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.active.Swap(true) {
		s.passed = 0
		s.since = now
	}
	i, _ := slices.BinarySearchFunc(s.waiting, t, func(a, b *Check) int { return cmp.Compare(a.Started, b.Started) })
	s.waiting = slices.Insert(s.waiting, i, t)
	t.listed = true
}

// Remove takes out a poison message whose job has ended or has left the instance. t may be nil.
func (s *Checks) Remove(t *Check) {
	if t == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(t)
}

func (s *Checks) remove(t *Check) {
	if !t.listed {
		return
	}
	list := &s.waiting
	t.listed = false
	if !t.admitted.IsZero() {
		list = &s.running
		s.since = time.Time{}
		s.passed++
	}
	*list = slices.DeleteFunc(*list, func(other *Check) bool { return other == t })
	s.active.Store(len(s.waiting)+len(s.running) > 0)
}

// Advance ends the checks whose time is over, and admits the next poison messages. busy says that a job is
// running in the instance, or that a suspect has not left it yet.
func (s *Checks) Advance(now time.Time, busy bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range slices.Clone(s.running) {
		if now.Sub(t.admitted) >= t.Limit() {
			s.remove(t)
		}
	}
	if s.since.IsZero() {
		s.since = now
	}
	for n := len(s.waiting); n > 0 && len(s.running) < max(s.passed, 1); n-- {
		t := s.waiting[n-1]
		waited := now.Sub(s.since)
		awaitsRunningJobs := busy && waited < t.Limit()
		tooEarly := waited < gather || awaitsRunningJobs
		if s.passed == 0 && tooEarly {
			return
		}
		t.admitted = now
		s.waiting = s.waiting[:n-1]
		s.running = append(s.running, t)
	}
}

// Admitted reports whether a poison message may start.
func (s *Checks) Admitted(t *Check) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !t.listed || !t.admitted.IsZero()
}

// Alone returns the pool of the poison message that has the instance to itself, or "" if other jobs may start.
func (s *Checks) Alone(now time.Time) string {
	if !s.Active() {
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.passed > 0:
	case len(s.running) > 0 && now.Sub(s.running[0].admitted) < s.running[0].Limit():
		return s.running[0].Pool
	case len(s.running) == 0 && len(s.waiting) > 0:
		return s.waiting[len(s.waiting)-1].Pool
	}
	return ""
}
