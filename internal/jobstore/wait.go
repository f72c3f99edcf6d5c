package jobstore

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"
)

// This file lets all calls of Wait share their queries. One goroutine reads the ids that are new or
// whose outcome this instance has just written, and from time to time all ids.

const (
	// After a read, the next one waits this long for each id that is waited for, so that many waiters
	// share their queries and a few get their results immediately.
	pausePerID                  = 100 * time.Microsecond
	shortestPause, longestPause = time.Millisecond, 20 * time.Millisecond

	// Only polling finds the outcomes that other instances have written. A new id is read again after
	// firstRecheck, and then at doubling intervals until the next poll of all ids is near.
	firstRecheck = 5 * time.Millisecond
	waitPoll     = 100 * time.Millisecond
	waitPollCost = 20 // reading all ids may take one part in this many of the time
)

// waiter is one call of Wait. Its fields are guarded by waiters.mu.
type waiter struct {
	record Record
	err    error
	read   chan struct{} // closed after the first read
	ended  chan struct{} // closed when the record is final
}

type waiters struct {
	mu      sync.Mutex
	byID    map[string]map[*waiter]bool // true once the record has been read
	changed map[string]bool             // the ids to read next
	polling bool
	wake    chan struct{} // capacity 1; markChanged sends
}

// Wait blocks until the job has ended or ctx ends, and returns the latest record. It keeps trying
// while the database fails, and returns an error only if the last read has failed. Concurrent calls
// share their queries.
func (s *Store) Wait(ctx context.Context, id string) (Record, error) {
	if err := CheckID(id); err != nil {
		return Record{}, err
	}
	all := &s.waiters
	w := &waiter{read: make(chan struct{}), ended: make(chan struct{})}
	if all.add(id, w) {
		// Goroutines: reads the records; ends when nobody is waiting.
		go s.pollWaiters(context.WithoutCancel(ctx))
	}
	if !s.queue.outcomes.empty() {
		s.queue.notify() // see batchDelay
	}
	<-w.read // so that there is a record even if ctx has ended
	all.await(ctx, id, w)
	all.mu.Lock()
	defer all.mu.Unlock()
	all.remove(id, w)
	return w.record, w.err
}

// await returns when the job or ctx has ended.
func (all *waiters) await(ctx context.Context, id string, w *waiter) {
	for interval := firstRecheck; ; interval *= 2 {
		var recheck <-chan time.Time
		if interval < waitPoll/2 {
			recheck = time.After(interval)
		}
		select {
		case <-recheck:
			all.notify(id)
		case <-w.ended:
			return
		case <-ctx.Done():
			return
		}
	}
}

// add registers a waiter, and reports whether the caller must start the polling.
func (all *waiters) add(id string, w *waiter) (start bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if start = !all.polling; start {
		all.polling = true
		all.byID = map[string]map[*waiter]bool{}
		all.changed = map[string]bool{}
		all.wake = make(chan struct{}, 1)
	}
	if all.byID[id] == nil {
		all.byID[id] = map[*waiter]bool{}
	}
	all.byID[id][w] = false
	all.markChanged(id)
	return start
}

func (all *waiters) markChanged(id string) {
	all.changed[id] = true
	select {
	case all.wake <- struct{}{}:
	default:
	}
}

func (all *waiters) exist() bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return len(all.byID) > 0
}

func (all *waiters) remove(id string, w *waiter) {
	delete(all.byID[id], w)
	if len(all.byID[id]) == 0 {
		delete(all.byID, id)
	}
	if len(all.byID) == 0 {
		all.markChanged(id) // so that the polling ends
	}
}

// notify has the record of id read soon, if somebody waits for it.
func (all *waiters) notify(id string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byID[id] != nil {
		all.markChanged(id)
	}
}

// take returns the waiters to serve now. A waiter that arrives later must not get the result of this
// read, which may be older than its job. ok is false if the polling has to end.
func (all *waiters) take(everyone bool) (due map[string][]*waiter, ok bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	due = map[string][]*waiter{}
	ids := maps.Keys(all.changed)
	if everyone {
		ids = maps.Keys(all.byID)
	}
	for id := range ids {
		for w := range all.byID[id] {
			due[id] = append(due[id], w)
		}
	}
	clear(all.changed)
	all.polling = len(all.byID) > 0
	return due, all.polling
}

func (s *Store) pollWaiters(ctx context.Context) {
	nextPoll := time.Now()
	for {
		began := time.Now()
		everyone := !began.Before(nextPoll)
		due, ok := s.waiters.take(everyone)
		if !ok {
			return
		}
		ids := make([]string, 0, len(due))
		for id := range due {
			ids = append(ids, id)
		}
		found, err := s.loadChains(ctx, ids...)
		s.waiters.deliver(due, found, err)
		if everyone {
			nextPoll = time.Now().Add(min(max(waitPoll, waitPollCost*time.Since(began)), MaxWait/2))
		}
		s.waiters.awaitRead(nextPoll)
	}
}

// awaitRead returns when an id has to be read, or at nextPoll.
func (all *waiters) awaitRead(nextPoll time.Time) {
	all.mu.Lock()
	ids := len(all.byID)
	wake := all.wake
	all.mu.Unlock()
	if pause := min(time.Duration(ids)*pausePerID, longestPause); pause >= shortestPause {
		<-time.After(pause)
	}
	left := time.Until(nextPoll)
	if left <= 0 {
		return
	}
	select {
	case <-wake:
	case <-time.After(left):
	}
}

func (all *waiters) deliver(due map[string][]*waiter, found snapshot, err error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for id, list := range due {
		for _, w := range list {
			read, waiting := all.byID[id][w]
			if !waiting {
				continue
			}
			w.record = summary(id, found.current(id, ""))
			w.err = nil
			if err != nil {
				w.record = Record{}
				w.err = fmt.Errorf("store: read job %q: %w", id, err)
			}
			all.byID[id][w] = true
			if !read {
				close(w.read)
			}
			if err == nil && w.record.State.Final() {
				close(w.ended)
				all.remove(id, w)
			}
		}
	}
}
