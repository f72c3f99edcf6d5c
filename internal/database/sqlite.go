package database

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"modernc.org/sqlite"

	"github.com/magne-actors/magne-actors/internal/database/dbfault"
	"github.com/magne-actors/magne-actors/internal/workdir"
)

// logLimit is the size to which the write-ahead log shrinks after a long query has made it grow. It is
// at least twice the usual size, so that ordinary work does not truncate the log.
const logLimit = 8 << 20

// pageSize applies to new databases. A commit writes about five whole pages, so half of SQLite's default
// writes much less. With 1 KiB, large arguments and results would take a fifth longer to store.
const pageSize = 2048

// UseFdatasync makes commits faster without making them less durable, where the system supports that. It applies to
// all SQLite databases of the process, so a library must not call it.
func UseFdatasync() { _, _ = sqlite.Fdatasync(true) }

func openSQLite(path string, o Options) (*sql.DB, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	settings := url.Values{"_busy_timeout": {"5000"}, "_txlock": {"immediate"}, "_synchronous": {"FULL"}, "mode": {"rw"}}
	if !o.Existing {
		path = workdir.Resolve(path) // a link to it may be deleted with an old release
		settings.Add("_pragma", fmt.Sprintf("page_size(%d)", pageSize))
		settings.Set("_journal_mode", "WAL")
		settings.Add("_pragma", fmt.Sprintf("journal_size_limit(%d)", logLimit))
		settings.Add("_pragma", "fullfsync(1)") // on macOS, a plain fsync leaves the data in the drive's cache
	}
	connector, err := sqlite.NewConnector("file:" + url.PathEscape(filepath.ToSlash(path)) + "?" + settings.Encode())
	if err != nil {
		return nil, err
	}
	if !o.Existing {
		return sql.OpenDB(&ownFile{connector: connector, path: path}), nil
	}
	db := sql.OpenDB(connector)
	// The application may delete or replace its file. An open connection would keep reading the old one.
	db.SetConnMaxLifetime(2 * time.Second)
	return db, nil
}

// ExplainOwner adds the cause to an error of the SQLite database at path, if one of its files belongs to another
// user. SQLite only says that it cannot open the database.
func ExplainOwner(path string, err error) error {
	for _, name := range Files(path) {
		if owner, denied := deniedByOwner(name); denied {
			return fmt.Errorf("%w: %s %w (uid %d)", err, filepath.Base(name), dbfault.ErrOtherOwner, owner)
		}
	}
	return err
}

// CheckIntegrity reads a whole SQLite database, and returns an error if it is damaged.
func CheckIntegrity(ctx context.Context, db *sql.DB) error {
	var result string
	if err := db.QueryRowContext(ctx, "PRAGMA quick_check(1)").Scan(&result); err != nil || result == "ok" {
		return err
	}
	return fmt.Errorf("%w: %s", dbfault.ErrDamaged, strings.TrimPrefix(result, "*** in database main ***\n"))
}
