package store

import (
	"errors"
	"os"
	"path/filepath"
	"time"
)

const reserveName = "reserve"

// maxDeletesPerStep limits how many segments are deleted between two groups, because each deletion
// needs an fsync of the directory.
const maxDeletesPerStep = 4

// space handles a full disk. It keeps a reserve file, which it deletes to make room for acks when the
// disk fills up.
type space struct {
	*Store
	reserve  bool      // the reserve file exists
	probeDue time.Time // when to try allocating the reserve again; zero if not needed
	stalled  bool      // not even acks fit on the disk, so writing waits until probeDue
}

// withReserve calls the write operation f. If the disk is full, it deletes the reserve file and calls
// f again, so f must be safe to repeat.
func (sp *space) withReserve(f func() error, now time.Time) error {
	err := f()
	if !isFull(err) {
		return err
	}
	sp.becomeFull(now)
	if !sp.reserve {
		return err
	}
	if err := removeFile(sp.opts.FS, sp.opts.Dir, reserveName); err != nil {
		return err
	}
	sp.reserve = false
	return f()
}

func (sp *space) becomeFull(now time.Time) {
	sp.mu.Lock()
	was := sp.full
	sp.full = true
	sp.mu.Unlock()
	if sp.probeDue.IsZero() {
		sp.probeDue = now.Add(ProbeInterval)
	}
	if was {
		return
	}
	sp.opts.Logger.Warn("disk is full: no messages are accepted until space is freed", "dir", sp.opts.Dir)
	sp.notifyPause()
}

// restoreReserve tries to allocate the reserve file. If it succeeds, the disk no longer counts as
// full. The store thus accepts messages again only once it could handle another full disk.
//
// A failed allocation is tried again. Only a failed unlink is an error.
func (sp *space) restoreReserve(now time.Time) error {
	sp.probeDue = now.Add(ProbeInterval)
	if sp.missing {
		return nil
	}
	if err := sp.allocateReserve(); err != nil {
		return sp.reserveFailed(err, now)
	}
	sp.probeDue = time.Time{}
	sp.reserve = true
	sp.stalled = false
	sp.mu.Lock()
	was := sp.full
	sp.full = false
	sp.segs.list[0].stuck = false // compaction may have stopped for lack of space
	sp.mu.Unlock()
	if was {
		sp.opts.Logger.Info("disk space is available again; accepting messages", "dir", sp.opts.Dir)
		sp.notifyPause()
	}
	return nil
}

func (sp *space) allocateReserve() error {
	f, err := sp.opts.FS.Open(filepath.Join(sp.opts.Dir, reserveName), os.O_RDWR|os.O_CREATE)
	if err != nil {
		return &openError{err}
	}
	return errors.Join(f.Allocate(sp.opts.ReserveBytes), f.Close())
}

// reserveFailed handles an error of allocateReserve, and gives back any space that was allocated.
func (sp *space) reserveFailed(err error, now time.Time) error {
	if isFull(err) {
		sp.becomeFull(now)
	} else {
		sp.opts.Logger.Warn("cannot allocate the disk space that is reserved for acks when the disk is full", "err", err)
	}
	if isOpenError(err) {
		return nil
	}
	sp.reserve = false
	return removePartial(sp.opts.FS, sp.opts.Dir, reserveName, nil)
}

// reclaim frees disk space: it deletes segments without live messages, rewrites the journal if
// necessary and plans compaction. It sets c.more if work remains.
func (c *committer) reclaim(now time.Time) error {
	c.more = false
	if c.missing {
		return nil
	}
	if err := c.rollEarly(now); err != nil {
		return err
	}
	if err := c.deleteSegments(now); err != nil {
		return err
	}
	if c.journal.needsRewrite() {
		if err := c.rewriteJournal(); err != nil {
			return err
		}
	}
	// A segment that is about to be deleted needs no scan.
	c.more = c.more || c.canWriteUnwritten() || !c.cannotOpen && c.compactor.plan(c.active, now)
	return nil
}

// deleteSegments deletes the oldest segments that have no live messages.
func (c *committer) deleteSegments(now time.Time) error {
	for i := 0; ; i++ {
		c.mu.Lock()
		seg := c.segs.deletable(c.active.number)
		c.mu.Unlock()
		if seg == nil {
			return nil
		}
		if i == maxDeletesPerStep || seg.number >= c.neededFrom {
			c.more = true
			return nil
		}
		// On a copy-on-write file system, even a deletion needs space.
		err := c.space.withReserve(func() error { return c.deleteSegment(seg) }, now)
		if isFull(err) {
			return nil
		}
		if err == nil && c.Full() {
			err = c.space.restoreReserve(now)
		}
		if err != nil {
			return err
		}
	}
}

// rollEarly closes the active segment before it reaches its size limit, if the disk is full and much
// of the segment may be unused. Only closed segments can be deleted or compacted, and on a small
// disk this may be the only space to reclaim. It also repeats a roll whose file could not be opened.
func (c *committer) rollEarly(now time.Time) error {
	c.mu.Lock()
	old := c.active
	next := &c.next
	mostlyAcked := 2*old.liveBytes() < old.size && old.size > c.opts.ReserveBytes/8
	// The acked messages may be few but large. In a segment of this size, the most that compaction copies on a
	// full disk is less than half, so closing and compacting cannot repeat for ever.
	largeAndPartlyAcked := old.live < old.refs && old.size > c.opts.ReserveBytes/2
	wanted := c.full && (mostlyAcked || largeAndPartlyAcked)
	if c.cannotOpen {
		wanted = !now.Before(c.rollDue)
	}
	// A full disk accepts no messages, but next may hold some from before. In that case, try again in
	// a later step.
	if !wanted || next.segment != old.number || len(next.buf) > markBytes {
		c.mu.Unlock()
		return nil
	}
	number := old.number + 1
	c.segs.getOrAdd(number, newSalt())
	c.mu.Unlock()
	if err := c.space.withReserve(func() error { return c.roll(number) }, now); err != nil {
		_, err = c.pauseAfter(err, now)
		return err
	}
	c.mu.Lock()
	c.next.segment = number
	c.next.salt = c.active.salt
	c.next.base = fileHeader
	c.mu.Unlock()
	c.setCannotOpen(nil)
	return nil
}

// deleteSegment removes the oldest segment. It syncs the directory before the next segment can be
// deleted. Otherwise a power failure could bring back this segment's messages without the acks that
// the next one holds for them.
func (c *committer) deleteSegment(seg *segment) error {
	if err := c.sync(); err != nil { // the new records of messages that have moved to another queue
		return err
	}
	if err := removeFile(c.opts.FS, c.opts.Dir, segmentName(seg.number)); err != nil {
		return err
	}
	if err := syncDir(c.opts.FS, c.opts.Dir); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.segs.list = c.segs.list[1:]
	seg.deleted = true
	if seg.readers == 0 {
		seg.file.Close()
	}
	return nil
}

// rewriteJournal compacts the journal. If the disk is full or the new file cannot be opened, it postpones that
// until the journal has doubled in size.
func (c *committer) rewriteJournal() error {
	err := c.journal.rewrite()
	if !isFull(err) && !isOpenError(err) {
		return err
	}
	c.journal.limit = 2 * c.journal.size
	if isOpenError(err) {
		return nil
	}
	return removePartial(c.opts.FS, c.opts.Dir, journalNew, nil)
}
