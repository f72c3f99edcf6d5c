package store

import (
	"fmt"
	"time"
)

// finish writes all pending data at Close, followed by marks that record a clean shutdown. With those
// marks, later damage cannot be mistaken for an interrupted write.
func (c *committer) finish() error {
	now := time.Now()
	if c.full { // there may be space for the unwritten messages by now
		if err := c.space.restoreReserve(now); err != nil {
			return err
		}
	}
	c.unwritten.retryAll()
	for {
		if err := c.commit(now, c.unwrittenMoves(now)); err != nil {
			return err
		}
		if c.space.stalled {
			return ErrFull
		}
		if !c.hasPending() && !c.canWriteUnwritten() {
			break
		}
	}
	if err := c.sync(); err != nil {
		return err
	}
	if c.journal.clean && c.clean {
		return nil
	}
	if err := c.writeCleanMarks(); err != nil && !isFull(err) {
		return err
	}
	return c.sync()
}

func (c *committer) hasPending() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.next.urgent() || c.next.lazy()
}

func (w *writer) writeCleanMarks() error {
	if !w.journal.clean {
		if err := w.journal.write(nil); err != nil {
			return err
		}
	}
	if w.clean {
		return nil
	}
	mark := appendMark(nil, w.active.salt, w.groups+1, uint32(w.active.size))
	if _, err := w.active.file.WriteAt(mark, w.active.size); err != nil {
		return fmt.Errorf("store: write %s: %w", segmentName(w.active.number), err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.active.size += int64(len(mark))
	return nil
}

// closeFiles closes all files and releases the directory lock. A read in progress may finish; its
// segment is closed when it does.
func (c *committer) closeFiles() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.err = ErrClosed
	}
	for _, seg := range c.segs.list {
		seg.deleted = true
		if seg.file != nil && seg.readers == 0 {
			seg.file.Close()
		}
	}
	c.segs.list = nil
	if c.journal.f != nil {
		c.journal.f.Close()
	}
	c.dir.Close()
	c.lock.Close()
}
