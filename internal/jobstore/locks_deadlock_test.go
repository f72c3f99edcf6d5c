package jobstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
)

// postgresError is an error of PostgreSQL with its code.
type postgresError string

func (e postgresError) Error() string    { return "SQLSTATE " + string(e) }
func (e postgresError) SQLState() string { return string(e) }

const (
	errDeadlock postgresError = "40P01"
	errDiskFull postgresError = "53100"
)

// fakePostgres is a database driver whose first statements fail.
type fakePostgres struct {
	failures   []error
	statements []string
}

func (f *fakePostgres) Connect(context.Context) (driver.Conn, error) { return f, nil }
func (*fakePostgres) Driver() driver.Driver                          { return nil }
func (*fakePostgres) Prepare(string) (driver.Stmt, error)            { return nil, errors.ErrUnsupported }

func (*fakePostgres) Begin() (driver.Tx, error) { return nil, errors.ErrUnsupported }
func (*fakePostgres) Close() error              { return nil }

func (f *fakePostgres) QueryContext(_ context.Context, text string, _ []driver.NamedValue) (driver.Rows, error) {
	n := len(f.statements)
	f.statements = append(f.statements, text)
	if n < len(f.failures) {
		return nil, f.failures[n]
	}
	return emptyRows{}, nil
}

func (f *fakePostgres) newStore(t *testing.T) *Store {
	t.Helper()
	db := sql.OpenDB(f)
	t.Cleanup(func() { _ = db.Close() })
	s, err := New(db, Options{})
	if err != nil {
		t.Fatal(err)
	}
	s.dialect.Store(postgres())
	return s
}

type emptyRows struct{}

func (emptyRows) Columns() []string         { return nil }
func (emptyRows) Close() error              { return nil }
func (emptyRows) Next([]driver.Value) error { return io.EOF }

func TestAWriteForOneJobIsRepeatedOnceAfterADeadlock(t *testing.T) {
	st := statement{sql: "DELETE FROM magne_step WHERE job = 'a'"}
	sent := synced(st.sql)
	for name, c := range map[string]struct {
		failures   []error
		statements []string
		err        error
	}{
		"no error":      {nil, []string{sent}, nil},
		"one deadlock":  {[]error{errDeadlock}, []string{sent, sent}, nil},
		"two deadlocks": {[]error{errDeadlock, errDeadlock}, []string{sent, sent}, errDeadlock},
		"another error": {[]error{errDiskFull}, []string{sent}, errDiskFull},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := &fakePostgres{failures: c.failures}
				s := db.newStore(t)
				if err := s.writeSingle(t.Context(), true, st); !errors.Is(err, c.err) {
					t.Errorf("got the error %v, want %v", err, c.err)
				}
				if diff := cmp.Diff(c.statements, db.statements); diff != "" {
					t.Errorf("statements (-want +got):\n%s", diff)
				}
			})
		})
	}
}

// A write that is repeated during a batch of steps could deadlock again.
func TestTheWriteAfterADeadlockWaitsForTheBatchOfSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &fakePostgres{failures: []error{errDeadlock}}
		s := db.newStore(t)
		if err := s.otherRows.acquire(t.Context()); err != nil {
			t.Fatal(err)
		}
		written := make(chan error, 1)
		go func() {
			written <- s.writeSingle(t.Context(), true, statement{sql: "DELETE FROM magne_step WHERE job = 'a'"})
		}()
		synctest.Wait()
		if got := len(db.statements); got != 1 {
			t.Errorf("got %d statements during the batch, want 1", got)
		}
		s.otherRows.release()
		if err := <-written; err != nil {
			t.Errorf("got %v after the batch, want no error", err)
		}
	})
}
