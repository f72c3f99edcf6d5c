package store

import (
	"fmt"
	"time"
)

// writer holds the files that are being written: the journal and the newest segment of the log.
type writer struct {
	*Store
	journal *journal
	active  *segment // the newest segment whose file has been created
	groups  uint64
	synced  int64     // bytes of active that have been synced
	clean   bool      // active ends with a mark that says all before it is synced
	syncDue time.Time // when the next fsync is due; zero if none is pending
}

// writeLog writes a group's log records at the position that they were encoded for, starting a new
// segment if necessary.
func (c *committer) writeLog(g *group, now time.Time) error {
	if g.segment != c.active.number {
		if err := c.space.withReserve(func() error { return c.roll(g.segment) }, now); err != nil {
			return err
		}
	}
	c.groups++
	copy(g.buf, appendMark(nil, g.salt, c.groups, uint32(c.synced)))
	err := c.space.withReserve(func() error {
		_, err := c.active.file.WriteAt(g.buf, int64(g.base))
		return err
	}, now)
	if err != nil {
		return fmt.Errorf("store: write %s: %w", segmentName(g.segment), err)
	}
	c.clean = false
	c.mu.Lock()
	c.active.size = int64(g.base) + int64(len(g.buf))
	c.stats.Groups++
	c.mu.Unlock()
	return nil
}

// rollBack truncates what a failed write has left in the active segment. It syncs the truncation
// before the messages are rejected, so that no part of the failed write reappears after a power failure.
func (w *writer) rollBack() error {
	if err := w.active.file.Truncate(w.active.size); err != nil {
		return fmt.Errorf("store: truncate %s: %w", segmentName(w.active.number), err)
	}
	if err := syncFile(w.active.file, segmentName(w.active.number)); err != nil {
		return err
	}
	w.synced = w.active.size
	w.countSyncs(1)
	return nil
}

// sync calls fsync on the journal and the active segment, if they have unsynced data.
func (w *writer) sync() error {
	w.syncDue = time.Time{}
	if err := w.syncJournal(); err != nil {
		return err
	}
	if w.synced == w.active.size {
		return nil
	}
	if err := syncFile(w.active.file, segmentName(w.active.number)); err != nil {
		return err
	}
	w.synced = w.active.size
	w.countSyncs(1)
	return nil
}

func (w *writer) syncJournal() error {
	if w.journal.synced == w.journal.size {
		return nil
	}
	if err := syncFile(w.journal.f, journalName); err != nil {
		return err
	}
	w.journal.synced = w.journal.size
	w.countSyncs(1)
	return nil
}

func (w *writer) countSyncs(n uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stats.Syncs += n
}

// syncFile syncs a file. After a failed fsync the contents of the file are unknown, even if a later fsync
// succeeds, so the error is always permanent.
func syncFile(f file, name string) error {
	if err := f.Sync(); err != nil {
		return permanentError{fmt.Errorf("store: sync %s: %w", name, err)}
	}
	return nil
}

// roll closes the active segment and creates the next one. It syncs the end record before it creates
// the new file, so only the newest segment can end in an interrupted write.
func (w *writer) roll(number uint32) error {
	old := w.active
	end := appendEnd(nil, old.salt, number)
	if _, err := old.file.WriteAt(end, old.size); err != nil {
		return fmt.Errorf("store: write %s: %w", segmentName(old.number), err)
	}
	if err := syncFile(old.file, segmentName(old.number)); err != nil {
		return err
	}
	w.synced = old.size
	w.mu.Lock()
	next := w.segs.get(number)
	w.mu.Unlock()
	f, err := createFile(w.opts.FS, w.opts.Dir, segmentName(number), header{kind: kindSegment, number: number, salt: next.salt})
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	old.size += int64(len(end))
	next.file = f
	next.size = fileHeader
	w.stats.Syncs += 2
	w.segs.list[0].stuck = false
	w.active = next
	w.synced = fileHeader
	return nil
}
