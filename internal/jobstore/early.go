package jobstore

import (
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// This file has the early claims: those that are written before a slot is free for their job. The job waits either in
// its pool, or at a busy worker process. early_settle.go has what a cancellation or a replacement does about them.

const (
	// firstEarlyClaim is the lowest id of an early claim. The range is small because a stored claim may have any
	// positive id. If that is in the range, a request only takes longer.
	firstEarlyClaim = math.MaxInt64 - 1<<48 + 1
	// pauseAfterRequest is how long a Store makes no early claims after a request may have waited for one. Otherwise a
	// client that cancels a queue's jobs one by one would wait for each, and never get ahead of the pool.
	pauseAfterRequest = 2 * time.Second
)

// The values of Claim.phase.
const (
	phaseStarted   = iota // the task has started, or the claim is not early
	phaseInPool           // the job waits for a slot
	phaseAtWorker         // a worker has the job, and the claim can no longer be taken back
	phaseTakenBack        // the task must not start with this claim
)

// earlyClaims has the early claims of a Store.
type earlyClaims struct {
	mu   sync.Mutex
	next int64            // the next id; it begins at a random one
	open map[int64]*Claim // by id, until the claim is refused, or its outcome or undo is committed

	claimsPause, pipeliningPause requestPause
}

// requestPause lasts for pauseAfterRequest. It is safe for concurrent use.
type requestPause struct{ until atomic.Pointer[time.Time] }

func (p *requestPause) lasts() bool {
	until := p.until.Load()
	return until != nil && time.Now().Before(*until)
}

// note takes a claim that a request has found. An early one begins the pause, and any prolongs it.
func (p *requestPause) note(c *Claim) {
	if c.isEarly() || p.lasts() {
		p.until.Store(new(time.Now().Add(pauseAfterRequest)))
	}
}

func (c *Claim) isEarly() bool { return c.id >= firstEarlyClaim }

// add makes c an early claim. It must not have been written yet.
func (e *earlyClaims) add(c *Claim, phase int32) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.open == nil {
		e.open = map[int64]*Claim{}
	}
	if e.next < firstEarlyClaim || e.next == math.MaxInt64 {
		e.next = firstEarlyClaim + rand.Int64N(math.MaxInt64-firstEarlyClaim)
	}
	c.id = e.next
	e.next++
	c.phase.Store(phase)
	e.open[c.id] = c
}

// find returns the open claim with this id, or nil.
func (e *earlyClaims) find(id int64) *Claim {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.open[id]
}

// noteEnd takes a change after which its claim no longer holds a record.
func (e *earlyClaims) noteEnd(c *change) {
	if c.claim.isEarly() {
		e.mu.Lock()
		delete(e.open, c.claim.id)
		e.mu.Unlock()
	}
	if c.claim.phase.Load() == phaseTakenBack { // its request has not waited for a slot
		return
	}
	if time.Since(c.claim.made) > settledAfter { // a client gets ahead of long jobs without a pause
		return
	}
	if c.cancelled || c.hasNextJob {
		e.claimsPause.note(c.claim)
	}
	if c.cancelled { // a steady stream of replacements is normal, and should not cost a pool its pipelining
		e.pipeliningPause.note(c.claim)
	}
}

// ClaimEarly begins to claim a job if that needs no read, and otherwise returns nil. It does not block. The claim is
// written only if the id has no record, or the unchanged one of a queued job. Pass it to Start or Undo. Its task
// must not be given to a worker later than jobrecord.EarlyClaimLife after this call.
func (s *Store) ClaimEarly(j Job) *Claim {
	needsRead := !j.isNew() || j.Key != "" || j.origin.Revision > 0
	if needsRead || CheckID(j.ID) != nil || s.Outage() != nil || s.early.claimsPause.lasts() {
		return nil
	}
	j.clean()
	c := newClaim(&j, &row{key: j.ID})
	c.held = make(chan bool, 1)
	s.early.add(c, phaseInPool)
	answer := func(written bool, _ error) { c.held <- written }
	s.queue.add(&change{claim: c, key: c.key, outcome: Outcome{State: Running, After: s.options.Lease}, done: answer})
	return c
}

// Start reports whether a worker may have the task of a claim from ClaimEarly, and blocks until that is known or ctx
// ends. If it may not, the job needs an ordinary claim. If it may, call NoteStarted or Undo next.
func (s *Store) Start(ctx context.Context, c *Claim) bool {
	select {
	case held := <-c.held:
		if held && c.phase.CompareAndSwap(phaseInPool, phaseAtWorker) {
			c.started = time.Now()
			return true
		}
		if !held && s.Outage() == nil { // the id has another record
			return false
		}
	case <-ctx.Done():
	}
	s.Undo(c, nil) // the claim may have been committed
	return false
}

// NotePipelined notes that j may wait at a busy worker process, so that its claim is an early one.
func (*Store) NotePipelined(j *Job) { j.pipelined = true }

// NoteStarted notes that the task of a claim has started. It does not block.
func (*Store) NoteStarted(c *Claim) { c.phase.Store(phaseStarted) }

// PausesPipelining reports whether no job with a record should now be given to a busy worker process.
func (s *Store) PausesPipelining() bool { return s.early.pipeliningPause.lasts() }

// sinceStart returns the milliseconds since the task of an early claim has started, or nil.
func (c *change) sinceStart() any {
	if c.claim.started.IsZero() {
		return nil
	}
	return time.Since(c.claim.started).Milliseconds()
}
