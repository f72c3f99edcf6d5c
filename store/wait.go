package store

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

	// Only reading all ids finds the outcomes that other instances have written.
	shortestPoll, longestPoll = 5 * time.Millisecond, 100 * time.Millisecond
	pollCost                  = 20 // reading all ids may take one part in this many of the time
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
	newest  time.Time     // when the latest waiter arrived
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
	select {
	case <-w.ended:
	case <-ctx.Done():
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	all.remove(id, w)
	return w.record, w.err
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
	all.newest = time.Now()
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
	var lastPoll time.Time
	var took time.Duration
	for everyone := true; ; everyone = s.waiters.awaitRead(lastPoll, took) {
		began := time.Now()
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
			lastPoll = time.Now()
			took = lastPoll.Sub(began)
		}
	}
}

// awaitRead returns when the next read is due, and reports whether it is for all ids. The last such read
// ended at lastPoll, and took that long.
func (all *waiters) awaitRead(lastPoll time.Time, took time.Duration) (everyone bool) {
	all.mu.Lock()
	ids := len(all.byID)
	nextPoll := lastPoll.Add(pollInterval(time.Since(all.newest), took))
	wake := all.wake
	all.mu.Unlock()
	if ids == 0 {
		return false
	}
	if pause := min(time.Duration(ids)*pausePerID, longestPause); pause >= shortestPause {
		<-time.After(pause)
	}
	select {
	case <-wake:
	case <-time.After(time.Until(nextPoll)):
	}
	return !time.Now().Before(nextPoll)
}

// pollInterval returns the time between two reads of all ids. It grows with the time for which the newest
// waiter has waited, so that the result of a short job is found soon and a long job costs few queries.
func pollInterval(waited, took time.Duration) time.Duration {
	interval := min(max(waited/2, shortestPoll), longestPoll)
	return min(max(interval, pollCost*took), MaxWait/2)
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
