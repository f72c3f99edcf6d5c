package backup

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/storage"
	"github.com/magne-actors/magne-actors/internal/spool"
)

// data is an open data directory. Its job store takes several steps to copy.
type data struct {
	Source
	db     *sql.DB
	target string
}

const rows = 5

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openDB(t *testing.T, path string) *sql.DB {
	t.Helper()
	db, err := database.Open("sqlite:"+path, database.Options{})
	check(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

func newData(t *testing.T) *data {
	t.Helper()
	dir := t.TempDir()
	b, err := embedded.Open(embedded.Options{Dir: dir})
	check(t, err)
	t.Cleanup(func() { b.Close() })
	d := &data{Source: Source{Broker: dir}, db: openDB(t, filepath.Join(dir, "jobs.db")), target: filepath.Join(t.TempDir(), "a?b #%")}
	d.exec(t, "CREATE TABLE magne_job (args BLOB); CREATE TABLE magne_meta AS SELECT 'first' AS id")
	for range rows {
		d.addRow(t)
	}
	return d
}

func (d *data) exec(t *testing.T, statement string) {
	t.Helper()
	_, err := d.db.ExecContext(t.Context(), statement)
	check(t, err)
}

func (d *data) addRow(t *testing.T) {
	t.Helper()
	d.exec(t, "INSERT INTO magne_job VALUES (zeroblob(1000000))")
}

func ignore(_, _ int64) {}

func (d *data) wantFailure(t *testing.T, err error, status int, text string) {
	t.Helper()
	if exit.Status(err) != status || !strings.Contains(err.Error(), text) {
		t.Errorf("got the status %d and %v, want %d and %q", exit.Status(err), err, status, text)
	}
	if left, _ := os.ReadDir(filepath.Dir(d.target)); len(left) > 0 {
		t.Errorf("the failed backup has left %v", left)
	}
}

func TestWritesDuringABackupNeitherWaitNorAppear(t *testing.T) {
	d := newData(t)
	var steps, last int64
	r, err := Make(t.Context(), d.Source, d.target, func(copied, _ int64) {
		if _, err := os.Stat(d.target); err == nil {
			t.Error("the directory exists before it is complete")
		}
		steps++
		last = copied
		d.addRow(t)
	})
	check(t, err)
	if steps < 5 || steps > 8 || last != r.Bytes {
		t.Errorf("got %d steps and %d of %d bytes, want one pass over all", steps, last, r.Bytes)
	}
	check(t, filepath.WalkDir(d.target, func(path string, e fs.DirEntry, _ error) error {
		info, err := e.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
		return err
	}))
	var got int
	check(t, openDB(t, filepath.Join(d.target, "jobs.db")).QueryRowContext(t.Context(), "SELECT COUNT(*) FROM magne_job").Scan(&got))
	if got != rows {
		t.Errorf("got %d rows, want the %d from before the backup", got, rows)
	}
}

// noteWith is a snapshot of the broker during whose Note something happens.
type noteWith struct {
	brokerSnapshot
	happen func()
}

func (n noteWith) Note() error {
	n.happen()
	return n.brokerSnapshot.Note()
}

func TestACommitAtTheMomentRepeatsTheAttempt(t *testing.T) {
	d := newData(t)
	from, err := d.locate()
	check(t, err)
	m, err := findMoment(t.Context(), from)
	check(t, err)
	defer m.close()
	files := m.broker
	m.broker = noteWith{files, func() { d.addRow(t) }}
	if err := m.note(t.Context()); !hasChanged(err) {
		t.Errorf("with a commit: got %v, want a change", err)
	}
	m.broker = files
	check(t, m.note(t.Context()))
}

func TestAnInterruptedBackupLeavesNothing(t *testing.T) {
	for name, isTime := range map[string]func(copied, total int64) bool{
		"in the job store": func(_, _ int64) bool { return true },
		"at the end":       func(copied, total int64) bool { return copied == total },
	} {
		t.Run(name, func(t *testing.T) {
			d := newData(t)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			_, err := Make(ctx, d.Source, d.target, func(copied, total int64) {
				if isTime(copied, total) {
					cancel()
				}
			})
			d.wantFailure(t, err, exit.CodeError, "interrupted")
		})
	}
}

func TestADamagedJobStoreIsNotBackedUp(t *testing.T) {
	d := newData(t)
	check(t, d.db.Close())
	f, err := os.OpenFile(filepath.Join(d.Broker, "jobs.db"), os.O_WRONLY, 0)
	check(t, err)
	_, err = f.WriteAt(make([]byte, 8192), 1<<20)
	check(t, errors.Join(err, f.Close()))
	_, err = Make(t.Context(), d.Source, d.target, ignore)
	d.wantFailure(t, err, exit.CodeError, "damaged")
}

func TestErrorsOfADiskAreNotBlamedOnPermissionsOrTheJobStore(t *testing.T) {
	d := newData(t)
	d.Store = filepath.Join(d.Broker, "jobs.db")
	for _, cause := range []error{
		&fs.PathError{Op: "sync", Path: "copy", Err: syscall.EIO}, errors.New("disk I/O error (778)"), errors.New("database disk image is malformed (11)"),
	} {
		if got, _ := errors.AsType[*exit.StatusError](explain(t.Context(), d.Source, cause)); got.Hint != adviceDisk {
			t.Errorf("%v: got the advice %q, want that to check the disks", cause, got.Hint)
		}
	}
}

func TestADirectoryThatCannotBeSyncedIsAccepted(t *testing.T) {
	for errno, accepted := range map[syscall.Errno]bool{syscall.EINVAL: true, syscall.ENOTSUP: true, syscall.EIO: false, syscall.ENOSPC: false} {
		if got := unlessUnsupported(&fs.PathError{Op: "sync", Path: "backups", Err: errno}); (got == nil) != accepted {
			t.Errorf("%v: got %v, want accepted = %v", errno, got, accepted)
		}
	}
}

func TestAJobStoreThatHasReplacedALostOneIsNotBackedUp(t *testing.T) {
	d := newData(t)
	file := filepath.Join(d.Broker, "store-id")
	check(t, os.WriteFile(file, []byte("lost"), 0o600))
	_, err := Make(t.Context(), d.Source, d.target, ignore)
	d.wantFailure(t, err, exit.CodeError, "was deleted or replaced")

	withoutStore, err := Make(t.Context(), Source{Broker: d.Broker, IsCertain: true}, filepath.Join(t.TempDir(), "copy"), ignore)
	if err != nil || withoutStore.StoreFile != "" {
		t.Errorf("with --store none: got %+v and %v, want a backup of the broker alone", withoutStore, err)
	}

	check(t, os.WriteFile(file, []byte("first"), 0o600))
	_, err = Make(t.Context(), d.Source, d.target, ignore)
	check(t, err)
}

func TestOtherDatabasesAreRefused(t *testing.T) {
	d := newData(t)
	d.Store = filepath.Join(t.TempDir(), "shop.db")
	_, err := Make(t.Context(), d.Source, d.target, ignore)
	d.wantFailure(t, err, exit.CodeError, "no such file")

	check(t, os.WriteFile(d.Store, nil, 0o600))
	_, err = Make(t.Context(), d.Source, d.target, ignore)
	d.wantFailure(t, err, exit.CodeUsage, "no write-ahead log")

	check(t, openDB(t, d.Store).PingContext(t.Context()))
	_, err = Make(t.Context(), d.Source, d.target, ignore)
	d.wantFailure(t, err, exit.CodeUsage, "is not a job store")
}

func TestASpoolMustBeEmpty(t *testing.T) {
	d := newData(t)
	d.Spool = t.TempDir()
	s, err := spool.Open(spool.Options{Dir: d.Spool})
	check(t, err)
	stored := make(chan error)
	s.Put(&broker.Publication{Body: []byte("retry")}, func(release func(bool), err error) {
		if err == nil {
			release(true)
		}
		stored <- err
	})
	check(t, <-stored)
	_, err = Make(t.Context(), d.Source, d.target, ignore)
	d.wantFailure(t, err, exit.CodeTemporary, "1 message in the spool")

	_, err = s.Drop()
	check(t, errors.Join(err, s.Close()))
	_, err = Make(t.Context(), d.Source, d.target, ignore)
	check(t, err)
}

func TestSourceOf(t *testing.T) {
	for _, c := range []struct {
		name    string
		storage control.Storage
		want    Source
		refusal string
	}{
		{name: "SQLite", storage: storage.New("/no/data", "sqlite:/no/a.db", "/no/spool"), want: Source{"/no/data", "/no/a.db", "/no/spool", true}},
		{name: "no job store", storage: storage.New("/no/data", "", ""), want: Source{Broker: "/no/data"}},
		{name: "unknown", storage: control.Storage{BrokerDir: "/no/data", Store: control.StoreUnknown}, want: Source{Broker: "/no/data"}},
		{name: "RabbitMQ", storage: storage.New("", "sqlite:/no/a.db", ""), refusal: "not in a data directory"},
		{name: "PostgreSQL", storage: storage.New("/no/data", "postgres://u:secret@db/jobs", ""), refusal: "PostgreSQL"},
	} {
		got, err := SourceOf(c.storage)
		if got != c.want || (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: got %+v and %v, want %+v and %q", c.name, got, err, c.want, c.refusal)
		}
	}
}

func TestAJobStoreIsNeverGuessedWhileItMayBeAnother(t *testing.T) {
	for _, c := range []struct {
		name, last                      string
		source                          Source
		usesStore, isRunning, isRefused bool
	}{
		{name: "no job store was ever used", isRunning: true},
		{name: "the user says that there is none", source: Source{IsCertain: true}, usesStore: true, isRunning: true},
		{name: "it is named", source: Source{Store: "a.db", IsCertain: true}, usesStore: true, isRunning: true},
		{name: "it is in a stopped directory", source: Source{Store: "jobs.db"}, usesStore: true},
		{name: "the last run had it", source: Source{Broker: "/no", Store: "/no/jobs.db"}, last: "jobs.db", usesStore: true},
		{name: "the last run had another", source: Source{Broker: "/no", Store: "/no/jobs.db"}, last: "postgres", usesStore: true, isRefused: true},
		{name: "it is elsewhere", usesStore: true, isRefused: true},
		{name: "it may be an old one", source: Source{Store: "jobs.db"}, usesStore: true, isRunning: true, isRefused: true},
	} {
		if err := c.source.checkIsComplete(c.usesStore, c.isRunning, c.last); (err != nil) != c.isRefused {
			t.Errorf("%s: got %v, want a refusal: %v", c.name, err, c.isRefused)
		}
	}
}
