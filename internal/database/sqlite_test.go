package database

import (
	"database/sql"
	"errors"
	"path/filepath"
	"testing"
)

func TestOnlyNewDatabasesGetSmallerPages(t *testing.T) {
	dir := t.TempDir()
	old, err := sql.Open("sqlite", filepath.Join(dir, "old.db")+"?_pragma=journal_mode(WAL)")
	if err != nil {
		t.Fatal(err)
	}
	_, err = old.ExecContext(t.Context(), "CREATE TABLE t (a)")
	if err := errors.Join(err, old.Close()); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]int{"new.db": 2048, "old.db": 4096} {
		db, err := Open("sqlite:"+filepath.Join(dir, name), Options{})
		if err != nil {
			t.Fatal(err)
		}
		var got int
		err = db.QueryRowContext(t.Context(), "PRAGMA page_size").Scan(&got)
		err = errors.Join(err, db.Close())
		if err != nil || got != want {
			t.Errorf("%s: got the page size %v and %v, want %v", name, got, err, want)
		}
	}
}
