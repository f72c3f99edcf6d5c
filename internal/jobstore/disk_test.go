package jobstore_test

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// failStatements makes the statements fail that contain a text.
func (l *lateRig) failStatements(containing, message string) {
	l.failWith(func(text string) error {
		if strings.Contains(text, containing) {
			return errors.New(message)
		}
		return nil
	})
}

func TestTheLogIsWrittenAgainAfterADiskErrorDespiteAReader(t *testing.T) {
	t.Parallel()
	l := newSQLiteRig(t)
	l.cancel("before")
	reader := storetest.Must(l.plain.BeginTx(t.Context(), nil))(t)
	defer reader.Rollback()
	var path string
	l.ok(reader.QueryRowContext(t.Context(), "SELECT file || '-wal' FROM pragma_database_list, magne_job WHERE name = 'main'").Scan(&path))
	old := time.Now().Add(-time.Hour)
	isWritten := func() bool { return storetest.Must(os.Stat(path))(t).ModTime().After(old.Add(time.Minute)) }
	failWrite := func(message string) {
		l.ok(os.Chtimes(path, old, old))
		l.failStatements("INSERT INTO magne_job", message)
		_, err := l.Cancel(t.Context(), "during")
		storetest.WantError(t, err, message)
		l.failWith(nil)
	}

	failWrite("database is locked")
	storetest.Want(t, "the log is written after another error", isWritten(), false)
	failWrite("disk I/O error (1034)")
	storetest.Want(t, "the log is written", isWritten(), true)
	l.cancel("after")

	l.ok(os.Chtimes(path, old, old))
	second := storetest.Must(jobstore.Open(t.Context(), l.plain, jobstore.Options{}))(t)
	l.ok(second.RenewLeases(t.Context(), []jobrecord.Lease{{Key: "none"}})) // it changes no row
	storetest.Want(t, "the log is written at a start", isWritten(), true)
	storetest.Want(t, "records", storetest.CountRows(t, l.plain, "magne_job"), 2)
}

func TestAFailedReadCountsAsDamageOnlyUntilTheFilePassesACheck(t *testing.T) {
	t.Parallel()
	l := newSQLiteRig(t)
	damage := l.Damage
	checked := make(chan error, 1)
	l.failWith(func(text string) error {
		switch {
		case strings.Contains(text, "integrity_check"):
			checked <- damage()
			l.refuse = nil // the caller holds the mutex
		case !strings.Contains(text, "FROM magne_job"):
			return nil
		}
		return errors.New("database disk image is malformed (11)")
	})
	_, err := l.Get(t.Context(), "a")
	storetest.WantError(t, err, "malformed")
	storetest.WantError(t, <-checked, "malformed")
	testenv.Eventually(t, "the damage and the outage are gone", func() bool { return damage() == nil && l.Outage() == nil })
}
