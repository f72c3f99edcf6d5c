package database

import (
	"context"
	"database/sql"
	"errors"
	"net/url"
	"os"
	"path/filepath"

	"modernc.org/sqlite"

	"github.com/magne-actors/magne-actors/internal/filesys"
)

// Snapshot reads an SQLite database as it was at one moment. With write-ahead logging, no writer waits for it,
// but the log grows until Close.
type Snapshot struct {
	db    *sql.DB
	conn  *sql.Conn
	begun bool

	PageSize int64
	Pages    int64 // set by Begin
	IsWAL    bool  // the database uses write-ahead logging
}

// OpenSnapshot opens the file for reading. The caller then calls Begin, and finally Close.
func OpenSnapshot(ctx context.Context, path string) (*Snapshot, error) {
	connector, err := sqlite.NewConnector(fileURI(path, "mode=ro&_busy_timeout=5000"))
	if err != nil {
		return nil, err
	}
	s := &Snapshot{db: sql.OpenDB(connector)}
	if s.conn, err = s.db.Conn(ctx); err != nil {
		return nil, errors.Join(err, s.db.Close())
	}
	err = s.conn.QueryRowContext(ctx, "SELECT page_size, journal_mode = 'wal' FROM pragma_page_size, pragma_journal_mode").Scan(&s.PageSize, &s.IsWAL)
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func fileURI(path, settings string) string {
	return "file:" + url.PathEscape(filepath.ToSlash(path)) + "?" + settings
}

// Begin calls during, and makes the present the moment of the snapshot. It reports whether the snapshot is also the
// state of the database throughout that call, which it is not if a transaction was committed. Begin may be repeated.
func (s *Snapshot) Begin(ctx context.Context, during func() error) (unchanged bool, err error) {
	ctx = context.WithoutCancel(ctx) // the driver would start a goroutine for each statement, and so widen the interval
	if s.begun {
		if _, err := s.conn.ExecContext(ctx, "ROLLBACK"); err != nil {
			return false, err
		}
		s.begun = false
	}
	var before, after int64
	if err := s.conn.QueryRowContext(ctx, "PRAGMA data_version").Scan(&before); err != nil {
		return false, err
	}
	if err := during(); err != nil {
		return false, err
	}
	if _, err := s.conn.ExecContext(ctx, "BEGIN"); err != nil {
		return false, err
	}
	s.begun = true
	if err := s.conn.QueryRowContext(ctx, "PRAGMA data_version").Scan(&after); err != nil { // the first read fixes what a transaction sees
		return false, err
	}
	err = s.conn.QueryRowContext(ctx, "PRAGMA page_count").Scan(&s.Pages)
	return before == after, err
}

// QueryRow reads from the snapshot.
func (s *Snapshot) QueryRow(ctx context.Context, query string) *sql.Row {
	return s.conn.QueryRowContext(ctx, query)
}

// CopyTo writes the snapshot into an empty file, in steps of about stepBytes. It calls copied after each step, which
// must sync the file, and stops at its error.
func (s *Snapshot) CopyTo(to *os.File, stepBytes int64, copied func(bytes int64) error) error {
	return s.conn.Raw(func(conn any) (err error) {
		source, ok := conn.(interface {
			NewBackup(uri string) (*sqlite.Backup, error)
		})
		if !ok {
			return errors.ErrUnsupported
		}
		// A backup starts again after each commit of another connection, unless its source is in a transaction.
		backup, err := source.NewBackup(fileURI(to.Name(), "_journal_mode=OFF&_synchronous=OFF"))
		if err != nil {
			return err
		}
		return copyPages(backup, max(stepBytes/s.PageSize, 1), func(pages int64) error { return copied(pages * s.PageSize) })
	})
}

func copyPages(backup *sqlite.Backup, step int64, copied func(pages int64) error) error {
	done := 0
	for more := true; more; {
		var err error
		if more, err = backup.Step(int32(step)); err == nil {
			now := backup.PageCount() - backup.Remaining()
			err = copied(int64(now - done))
			done = now
		}
		if err != nil {
			_ = backup.Finish() // it would repeat the error
			return err
		}
	}
	return backup.Finish()
}

// Close ends the snapshot. It may be called twice.
func (s *Snapshot) Close() {
	_ = s.conn.Close() // nothing was written
	_ = s.db.Close()
}

// CheckCopy is CheckIntegrity for a file that no process has open. It creates no other file.
func CheckCopy(ctx context.Context, path string) error {
	connector, err := sqlite.NewConnector(fileURI(path, "mode=ro&immutable=1"))
	if err != nil {
		return err
	}
	db := sql.OpenDB(connector)
	return errors.Join(CheckIntegrity(ctx, db), db.Close())
}

// FreeSpace returns how many bytes this user can write to the file system that holds path, if that is known.
func FreeSpace(path string) (free int64, known bool) {
	free, total := filesys.OS{}.Space(path)
	return free, total > 0
}
