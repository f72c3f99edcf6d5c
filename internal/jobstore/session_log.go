package jobstore

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"

	"github.com/magne-actors/magne-actors/internal/database/dbfault"
	"github.com/magne-actors/magne-actors/internal/database/walfile"
)

// This file writes SQLite's log again if the disk may lack a part of it; package walfile says why. That is the case
// after a failed write, and at the start, because the write may have failed in an earlier process.

// sessionLog is the state of the write-ahead log. It outlasts the session's connections.
type sessionLog struct {
	path     string // empty until it has been read
	complete bool   // the disk has all that was written, or will get it
	watcher  walfile.Watcher
}

// prepare makes sure that a commit on conn does not depend on pages that the disk will never get.
func (l *sessionLog) prepare(ctx context.Context, conn *sql.Conn) error {
	if l.path == "" {
		var file string
		if err := conn.QueryRowContext(ctx, "SELECT file FROM pragma_database_list WHERE name = 'main'").Scan(&file); err != nil {
			return err
		}
		l.path = file + "-wal"
	}
	if err := l.watcher.Watch(l.path); err != nil || l.complete {
		return err
	}
	ctx = context.WithoutCancel(ctx) // an interrupted ROLLBACK would leave the database locked
	if _, err := conn.ExecContext(ctx, "BEGIN IMMEDIATE"); err != nil {
		return err
	}
	_ = l.watcher.Check() // the rewrite covers the failures so far
	err := walfile.Rewrite(l.path)
	if err != nil {
		err = fmt.Errorf("%w: %w", dbfault.ErrDisk, err)
	}
	_, unlocked := conn.ExecContext(ctx, "ROLLBACK")
	l.complete = err == nil
	return cmp.Or(err, unlocked)
}

// mayHaveGap reports whether the log is waiting to be written again.
func (l *sessionLog) mayHaveGap() bool { return l.path != "" && !l.complete }

// note takes the error of a write. It returns that, or the error of an earlier write that the commit depends on.
func (l *sessionLog) note(err error, durable bool) error {
	if err == nil && durable {
		if failed := l.watcher.Check(); failed != nil {
			err = fmt.Errorf("%w: %w", dbfault.ErrDisk, failed)
		}
	}
	if dbfault.IsDiskFailure(err) {
		l.complete = false
	}
	return err
}

// follow makes the watcher follow the file that has the log's name now, without missing a failure in between. SQLite
// deletes the log when the last connection closes.
func (l *sessionLog) follow() {
	var next walfile.Watcher
	if l.path == "" || next.Watch(l.path) != nil {
		return
	}
	_ = l.note(nil, true) // the next write deals with a failure
	l.watcher.Close()
	l.watcher = next
}

// repairLog writes the log again if that is due, before the kernel drops the pages that the disk lacks.
func (s *Store) repairLog(ctx context.Context) error {
	if err := s.writing.acquire(ctx); err != nil {
		return err
	}
	defer s.writing.release()
	c := &s.session
	c.log.follow()
	if c.log.complete || c.log.path == "" {
		return nil
	}
	err := c.open(ctx, s.db, s.dialect.Load().synchronous, true)
	if err != nil || c.isDue() {
		c.close(ctx)
	}
	return s.noteDamage(err)
}
