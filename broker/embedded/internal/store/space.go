package store

import (
	"errors"
	"fmt"
	"io/fs"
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
	sp.reserve = false
	if rerr := sp.opts.FS.Remove(filepath.Join(sp.opts.Dir, reserveName)); rerr != nil {
		return errors.Join(err, rerr)
	}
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
	sp.notify(ErrFull)
}

// restoreReserve tries to allocate the reserve file. If it succeeds, the disk no longer counts as
// full. The store thus accepts messages again only once it could handle another full disk.
func (sp *space) restoreReserve(now time.Time) {
	sp.probeDue = (time.Time{})
	if sp.missing {
		sp.probeDue = now.Add(ProbeInterval)
		return
	}
	if err := sp.allocateReserve(); err != nil {
		if isFull(err) {
			sp.becomeFull(now)
		} else {
			sp.opts.Logger.Warn("cannot allocate the disk space that is reserved for acks when the disk is full", "err", err)
		}
		sp.probeDue = now.Add(ProbeInterval)
		return
	}
	sp.reserve = true
	sp.stalled = false
	sp.mu.Lock()
	was := sp.full
	sp.full = false
	sp.segs.list[0].stuck = false // compaction may have stopped for lack of space
	sp.mu.Unlock()
	if !was {
		return
	}
	sp.opts.Logger.Info("disk space is available again; accepting messages", "dir", sp.opts.Dir)
	sp.notify(nil)
}

func (sp *space) allocateReserve() error {
	path := filepath.Join(sp.opts.Dir, reserveName)
	f, err := sp.opts.FS.Open(path, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return err
	}
	if err = f.Allocate(sp.opts.ReserveBytes); err != nil {
		f.Close()
		return errors.Join(err, sp.opts.FS.Remove(path))
	}
	return f.Close()
}

// abandon rejects the messages and journal puts in a group that cannot be written, and those pending
// behind it. Acks, delivery counts and journal deletions are kept, and retried as a group of their
// own. The originals of rejected transfers stay live.
func (c *committer) abandon(g *group, why error) {
	// The store accepts no messages by now, so the pending ones do not change. Read can return them
	// until they have been reported.
	c.mu.Lock()
	behind := c.next
	c.mu.Unlock()
	c.reportUnwritten(&g.pending)
	c.reportUnwritten(&behind)

	refused := &group{}
	c.mu.Lock()
	c.writing = nil
	next := c.next
	c.begin(c.active.number, c.active.salt, uint32(c.active.size))
	c.next.runs = append(g.runs, next.runs...)
	c.next.counts = append(g.counts, next.counts...)
	refused.waiters = append(g.waiters, next.waiters...)
	refused.syncs = append(g.syncs, next.syncs...)
	for _, op := range append(g.journal, next.journal...) {
		if op.value == nil {
			c.next.journal = append(c.next.journal, op)
		} else {
			refused.journal = append(refused.journal, op)
		}
	}
	if len(g.moves) > 0 { // do not retry compaction until there is space
		c.segs.list[0].stuck = true
		c.compactor.seg = nil
	}
	c.space.stalled = g.onlyRemovals()
	c.mu.Unlock()
	c.keepOriginals(append(g.transfers, next.transfers...))
	c.complete(refused, why)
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
	for i := range maxDeletesPerStep + 1 {
		c.mu.Lock()
		seg := c.segs.deletable(c.active.number)
		c.mu.Unlock()
		if seg == nil {
			break
		}
		if i == maxDeletesPerStep || seg.number >= c.neededFrom {
			c.more = true
			break
		}
		if err := c.deleteSegment(seg); err != nil {
			return err
		}
		if c.Full() {
			c.space.restoreReserve(now)
		}
	}
	if c.journal.needsRewrite() {
		if err := c.rewriteJournal(); err != nil {
			return err
		}
	}
	c.more = c.more || c.compactor.plan(c.active, now) // a segment that is about to be deleted needs no scan
	return nil
}

// rollEarly closes the active segment before it reaches its size limit, if the disk is full and much
// of the segment may be unused. Only closed segments can be deleted or compacted, and on a small
// disk this may be the only space to reclaim.
func (c *committer) rollEarly(now time.Time) error {
	c.mu.Lock()
	old := c.active
	next := &c.next
	mostlyAcked := 2*old.liveBytes() < old.size && old.size > c.opts.ReserveBytes/8
	// The acked messages may be few but large. In a segment of this size, the most that compaction copies on a
	// full disk is less than half, so closing and compacting cannot repeat for ever.
	largeAndPartlyAcked := old.live < old.refs && old.size > c.opts.ReserveBytes/2
	wanted := c.full && (mostlyAcked || largeAndPartlyAcked)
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
		if isFull(err) {
			return c.rollBack()
		}
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.next.segment = number
	c.next.salt = c.active.salt
	c.next.base = fileHeader
	return nil
}

// deleteSegment removes the oldest segment. It syncs the directory before the next segment can be
// deleted. Otherwise a power failure could bring back this segment's messages without the acks that
// the next one holds for them.
func (c *committer) deleteSegment(seg *segment) error {
	if err := c.sync(); err != nil { // the new records of messages that have moved to another queue
		return err
	}
	path := filepath.Join(c.opts.Dir, segmentName(seg.number))
	if err := c.opts.FS.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("store: delete: %w", err)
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

// rewriteJournal compacts the journal. If the disk is full, it postpones that until the journal has
// doubled in size.
func (c *committer) rewriteJournal() error {
	err := c.journal.rewrite()
	if isFull(err) {
		c.journal.limit = 2 * c.journal.size
		err = nil
		if rerr := c.opts.FS.Remove(filepath.Join(c.opts.Dir, journalNew)); rerr != nil && !errors.Is(rerr, fs.ErrNotExist) {
			err = fmt.Errorf("store: rewrite the journal: %w", rerr)
		}
	}
	return err
}
