package database

import (
	"database/sql"
	"errors"
	"path/filepath"
	"testing"
)

func TestLogHasTheSameSizeInNewAndOldDatabases(t *testing.T) {
	dir := t.TempDir()
	old, err := sql.Open("sqlite", filepath.Join(dir, "old.db")+"?_pragma=journal_mode(WAL)")
	if err != nil {
		t.Fatal(err)
	}
	_, err = old.ExecContext(t.Context(), "CREATE TABLE t (a)")
	if err := errors.Join(err, old.Close()); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string][2]int{"new.db": {2048, 2000}, "old.db": {4096, 1000}} {
		db, err := Open("sqlite:"+filepath.Join(dir, name), Options{})
		if err != nil {
			t.Fatal(err)
		}
		var got [2]int
		err = errors.Join(
			db.QueryRowContext(t.Context(), "PRAGMA page_size").Scan(&got[0]),
			db.QueryRowContext(t.Context(), "PRAGMA wal_autocheckpoint").Scan(&got[1]),
			db.Close(),
		)
		if err != nil || got != want {
			t.Errorf("%s: got the page size and the log's pages %v and %v, want %v", name, got, err, want)
		}
	}
}
