package store

import (
	"errors"
	"slices"
	"time"
)

// This file handles the failures that leave the files intact: a full disk, a missing directory, and a file that
// cannot be opened. The store then accepts no messages, and resumes by itself.

// removalAttempts is how often acks and journal deletions are tried on a full disk before their caller gets
// ErrFull. The first attempts can fail although the removal itself frees a segment.
const removalAttempts = 3

// pauseError returns the reason why the store accepts no messages for now, or nil. Only the committer may call
// it without holding mu.
func (s *Store) pauseError() error {
	switch {
	case s.missing:
		return ErrMissing
	case s.full:
		return ErrFull
	case s.cannotOpen:
		return ErrCannotOpen
	}
	return nil
}

// WhyUnwritten returns the reason why the store is paused, or ErrFull if a message waits for space. Otherwise it
// returns nil.
func (s *Store) WhyUnwritten() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.pauseError(); err != nil || !s.postponing {
		return err
	}
	return ErrFull
}

// notifyPause calls Options.OnChange if pauseError has changed.
func (s *Store) notifyPause() {
	if now := s.pauseError(); !errors.Is(now, s.notified) {
		s.notified = now
		s.notify(now)
	}
}

func (s *Store) notify(err error) {
	if s.opts.OnChange != nil {
		s.opts.OnChange(err)
	}
}

// pauseAfter handles a failed write or roll. If the store can continue later, it undoes the partial write and
// returns the reason for the pause. Otherwise it returns the error with which the store must fail.
func (c *committer) pauseAfter(err error, now time.Time) (reason, failure error) {
	switch {
	case isFull(err):
		return ErrFull, c.rollBack()
	case isOpenError(err):
		c.rollDue = now.Add(ProbeInterval / 2) // not later than the next periodic step
		c.setCannotOpen(err)
		return ErrCannotOpen, c.rollBack()
	}
	return nil, err
}

// setCannotOpen pauses the store because it could not open the next segment, or resumes it if err is nil.
func (c *committer) setCannotOpen(err error) {
	if c.cannotOpen == (err != nil) {
		return
	}
	c.mu.Lock()
	c.cannotOpen = err != nil
	c.mu.Unlock()
	if err != nil {
		c.opts.Logger.Warn("cannot open the next file of the log: no messages are accepted until that succeeds", "err", err)
	} else {
		c.opts.Logger.Info("the next file of the log has been opened", "dir", c.opts.Dir)
	}
	c.notifyPause()
}

// abandon rejects the messages and journal puts in a group that cannot be written, and those pending
// behind it. The messages become unwritten. Acks, delivery counts and journal deletions are kept, and retried as
// a group of their own.
func (c *committer) abandon(g *group, why error, now time.Time) {
	// The store accepts no messages by now, so the pending ones do not change. Read can return them
	// until they have been reported.
	c.mu.Lock()
	behind := c.next
	c.mu.Unlock()
	c.keepUnwritten(&g.pending)
	c.keepUnwritten(&behind)

	refused := &group{}
	c.mu.Lock()
	c.writing = nil
	next := c.next
	c.begin(c.active.number, c.active.salt, uint32(c.active.size))
	c.next.runs = append(g.runs, next.runs...)
	c.next.counts = append(g.counts, next.counts...)
	refused.waiters = append(g.waiters, next.waiters...)
	refused.syncs = append(g.syncs, next.syncs...)
	c.next.journal, refused.journal = splitJournal(slices.Concat(g.journal, next.journal), why)
	for _, mv := range g.moves {
		if mv.unwritten != nil {
			c.unwritten.retry(mv.unwritten, c.opts.ReserveBytes, now)
		} else { // do not retry compaction until there is space
			c.segs.list[0].stuck = true
			c.compactor.seg = nil
		}
	}
	c.space.stalled = errors.Is(why, ErrFull) && g.onlyRemovals()
	c.mu.Unlock()
	c.complete(refused, why)
}

// splitJournal divides the journal operations of an abandoned group into those to retry and those whose waiters
// get the error. A deletion that keeps failing is in both, so that its caller does not wait for space.
func splitJournal(ops []metaOp, why error) (retry, refuse []metaOp) {
	if errors.Is(why, ErrCannotOpen) { // the journal is open
		return ops, nil
	}
	for _, op := range ops {
		op.attempts++
		if op.value != nil || op.attempts == removalAttempts {
			refuse = append(refuse, op)
			op.w = nil
		}
		if op.value == nil {
			retry = append(retry, op)
		}
	}
	return retry, refuse
}

// onlyRemovals reports whether the group holds nothing but acks, delivery counts and journal
// deletions. If such a group does not fit, there is nothing left to drop from it.
func (g *group) onlyRemovals() bool {
	for _, op := range g.journal {
		if op.value != nil {
			return false
		}
	}
	return !g.messages && len(g.moves) == 0
}
