package spool

import (
	"container/heap"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/chans"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
)

const (
	// adoptEvery is how often Flush looks for segments left by other processes.
	adoptEvery = 5 * time.Second
	// pauseAfter is how long Flush waits after Session.Publish has returned an error.
	pauseAfter = time.Second
	// A refused or returned message is retried after retryFirst. The delay then doubles, up to
	// retryMax.
	retryFirst, retryMax = time.Second, 30 * time.Second
)

// Flush publishes current and future messages of the spool until ctx or the session ends. Messages
// that the broker refuses or returns are retried with a backoff and do not delay the others. Flush
// also takes over segments left by other processes. Several calls may run concurrently.
func (s *Spool) Flush(ctx context.Context, session broker.Session) {
	adopt := time.NewTicker(adoptEvery)
	defer adopt.Stop()
	s.requestAdopt()
	for ctx.Err() == nil && !chans.IsClosed(session.Done()) && !chans.IsClosed(s.done) {
		e, wait, changed := s.next(time.Now(), false)
		if e != nil {
			if s.publish(ctx, session, e) == nil {
				continue
			}
			wait = pauseAfter
		}
		due := time.NewTimer(wait)
		select {
		case <-due.C:
		case <-changedUnless(e != nil, changed):
		case <-adopt.C:
			s.requestAdopt()
		case <-session.Done():
		case <-s.done:
		case <-ctx.Done():
		}
		due.Stop()
	}
}

// changedUnless returns changed, or during a pause a nil channel, which is never ready.
func changedUnless(pause bool, changed <-chan struct{}) <-chan struct{} {
	if pause {
		return nil
	}
	return changed
}

// Drain makes one publish attempt for each waiting message, waits for the results, and returns how
// many messages are left. It returns an error if it has to stop early. It does not coordinate with a
// concurrent Flush.
func (s *Spool) Drain(ctx context.Context, session broker.Session) (left int, err error) {
	s.retryAllNow()
	for {
		e, _, changed := s.next(time.Now(), true)
		switch {
		case e != nil:
			if err := s.publish(ctx, session, e); err != nil {
				return s.Pending(), err
			}
			continue
		case s.inFlight() == 0:
			return s.Pending(), nil
		}
		select {
		case <-changed:
		case <-session.Done():
			return s.Pending(), fmt.Errorf("spool: the connection was lost: %w", errors.Join(broker.ErrUnknown, session.Err()))
		case <-s.done:
			return s.Pending(), ErrClosed
		case <-ctx.Done():
			return s.Pending(), fmt.Errorf("spool: %w", context.Cause(ctx))
		}
	}
}

// retryHeap holds the messages that are waiting for a retry, ordered by due time. It is a heap
// because it can hold hundreds of thousands of messages and is checked before every publish.
type retryHeap []*entry

func (w retryHeap) Len() int           { return len(w) }
func (w retryHeap) Less(i, j int) bool { return w[i].due.Before(w[j].due) }
func (w retryHeap) Swap(i, j int)      { w[i], w[j] = w[j], w[i] }
func (w *retryHeap) Push(e any)        { *w = append(*w, e.(*entry)) }
func (w *retryHeap) Pop() any {
	last := len(*w) - 1
	e := (*w)[last]
	(*w)[last] = nil
	*w = (*w)[:last]
	return e
}

func (s *Spool) inFlight() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unconfirmed
}

// retryAllNow moves all messages that are waiting for a retry to the ready list.
func (s *Spool) retryAllNow() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.later {
		s.addReady(e)
	}
	s.later = nil
}

// next removes and returns the next message to publish. If there is none, the caller should wait for
// the returned duration or until changed is closed. With once, messages that have already failed are
// not retried.
func (s *Spool) next(now time.Time, once bool) (e *entry, wait time.Duration, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wait = time.Minute
	if !once {
		for len(s.later) > 0 && !s.later[0].due.After(now) {
			s.addReady(heap.Pop(&s.later).(*entry))
		}
		if len(s.later) > 0 {
			wait = min(wait, s.later[0].due.Sub(now))
		}
	}
	if front := s.ready.Front(); front != nil {
		s.ready.Remove(front)
		s.unconfirmed++
		e = front.Value.(*entry)
	}
	return e, wait, s.changed
}

// publish passes one message to the session. If it returns an error, the message was not sent and is
// back at the front of the ready list.
func (s *Spool) publish(ctx context.Context, session broker.Session, e *entry) error {
	p, err := e.in.read(e.at, e.size)
	switch {
	case errors.Is(err, os.ErrClosed): // the spool has been closed
	case errors.As(err, new(*os.PathError)): // the disk has failed, and may work again later
		if e.tries == 0 {
			s.o.Logger.Error("cannot read a spooled message: it stays in the spool, and is tried again", "file", e.in.path, "at", e.at, "err", err)
		}
		s.onResult(e, err)
		return nil
	case err != nil:
		s.dropUnreadable(e, err)
		return nil
	default:
		queue, delayed := delayqueue.Delayed(p)
		if delayed {
			// The process that spooled the message may not have been able to declare the delay
			// queues.
			err = s.delays.Declare(ctx, session, queue, delayqueue.DelayOf(p))
		}
		if err != nil {
			s.onResult(e, err)
			return nil
		}
		err = session.Publish(ctx, p, func(err error) {
			if delayed && errors.Is(err, broker.ErrUnroutable) {
				s.delays.Invalidate(queue)
			}
			s.onResult(e, err)
		})
	}
	switch {
	case err == nil:
	case errors.Is(err, broker.ErrInvalid):
		s.onResult(e, err)
		err = nil
	default:
		s.putBack(e, err)
	}
	return err
}

// putBack returns an unsent message to the front of the ready list.
func (s *Spool) putBack(e *entry, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unconfirmed--
	s.ready.PushFront(e)
	s.stats.LastError = err.Error()
}

// onResult records the result of a publish attempt. It marks the message as done, or schedules a
// retry.
func (s *Spool) onResult(e *entry, err error) {
	if errors.Is(err, broker.ErrInvalid) && e.tries == 0 {
		s.o.Logger.Error("a spooled message is invalid for this broker: it stays in the spool, and the other messages are still published", "file", e.in.path, "at", e.at, "err", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unconfirmed--
	if err == nil {
		s.stats.Published++
		if s.later.Len() == 0 { // otherwise it explains the messages that wait for a retry
			s.stats.LastError = ""
		}
		s.markLocked(e)
		s.wakeCommitter()
	} else {
		s.stats.LastError = err.Error()
		e.due = time.Now().Add(min(retryFirst<<min(e.tries, 10), retryMax))
		e.tries++
		heap.Push(&s.later, e)
	}
	s.changedLocked()
}

// dropUnreadable gives up on a message whose record is damaged.
func (s *Spool) dropUnreadable(e *entry, err error) {
	s.o.Logger.Error("a spooled message is damaged: it is skipped, and its file is kept", "file", e.in.path, "at", e.at, "err", err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unconfirmed--
	s.stats.Damaged += e.size
	e.lost = true
	s.markLocked(e)
	s.changedLocked()
	s.wakeCommitter()
}

// requestAdopt asks the committer to take over segments left by other processes.
func (s *Spool) requestAdopt() {
	s.mu.Lock()
	s.orphans = true
	s.mu.Unlock()
	s.wakeCommitter()
}
