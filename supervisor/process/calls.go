package process

import (
	"context"
	"errors"
	"sync"
)

// callSet holds the tasks that were sent to an actor and have no result yet. No goroutine waits for
// them, so the actor must return a result for each when it exits, even for those that are still in its
// mailbox.
type callSet struct {
	// Mutex: callers add tasks while the actor removes others or exits. It is never held while blocking.
	mu     sync.Mutex
	calls  map[*call]struct{}
	closed bool
}

// add adds c, and reports false if the set is closed.
func (s *callSet) add(c *call) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	if s.calls == nil {
		s.calls = map[*call]struct{}{}
	}
	s.calls[c] = struct{}{}
	return true
}

func (s *callSet) remove(c *call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.calls, c)
}

// close empties the set for good, and returns the tasks that it held.
func (s *callSet) close() map[*call]struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	calls := s.calls
	s.calls = nil
	s.closed = true
	return calls
}

// cancelWatcher may be implemented by the context of a task, if it can report its end more cheaply
// than [context.AfterFunc] does.
type cancelWatcher interface {
	// WatchCancel arranges for f to be called, at least once, after the context has ended. It is called
	// at most once. f does not block, and may still be called after stop.
	WatchCancel(f func()) (stop func() bool)
}

// revokeOnCancel makes the actor revoke c when its context ends. The actor calls it, not the caller of
// Submit, so that evRevoke cannot arrive before evRun.
func (in *incarnation) revokeOnCancel(c *call) {
	revoke := func() {
		cause := context.Cause(c.ctx)
		if named, ok := errors.AsType[SignalError](cause); ok {
			c.signal.Store(new(string(named)))
		}
		in.notify(evRevoke{c, reasonOf(c.ctx)})
	}
	if w, ok := c.ctx.(cancelWatcher); ok {
		c.unwatch = w.WatchCancel(revoke)
	} else {
		c.unwatch = context.AfterFunc(c.ctx, revoke)
	}
}

// end returns the result of c to its caller.
func (c *call) end(err error) {
	if c.unwatch != nil {
		c.unwatch()
	}
	c.onEnd(err)
}
