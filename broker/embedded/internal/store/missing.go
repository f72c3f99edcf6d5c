package store

import (
	"path/filepath"
	"time"

	"github.com/magne-actors/magne-actors/internal/align"
)

// checkFiles checks that the open files are still in the data directory. It runs before each group
// and every ProbeInterval.
//
// Writes to files that were deleted, or hidden by another mount, succeed but are lost when the
// process exits. The store therefore rejects messages while the files are missing. It keeps writing
// acks and deletions to the open files, which are then up to date if the directory is put back.
func (c *committer) checkFiles(now time.Time) {
	c.checkDue = now.Add(align.Until(now, ProbeInterval))
	dir := c.opts.Dir
	missing := !c.active.file.HasPath(filepath.Join(dir, segmentName(c.active.number))) ||
		!c.journal.f.HasPath(filepath.Join(dir, journalName))
	if missing == c.missing {
		return
	}
	c.mu.Lock()
	c.missing = missing
	c.mu.Unlock()
	if missing {
		c.opts.Logger.Error("the data directory was deleted or replaced: no messages are accepted. "+
			"Queued messages are still delivered, but are lost when this process exits. "+
			"Put the directory back, or let the queues drain and then restart", "dir", dir)
		c.notifyPause()
		c.abandon(c.take(nil), ErrMissing, now)
		return
	}
	c.opts.Logger.Info("the data directory is back", "dir", dir)
	c.space.probeDue = now
	c.notifyPause()
}
