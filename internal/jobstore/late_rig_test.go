package jobstore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// This file records the statements of a store, so that a test can deliver them again later.

type sent struct {
	text string
	args []any
}

// recorder is a driver.Connector that notes each statement that changes rows.
type recorder struct {
	driver driver.Driver
	source string

	mu     sync.Mutex
	writes []sent
	refuse func(text string) error // may be nil
}

var changesRows = regexp.MustCompile(`(INSERT INTO|UPDATE|DELETE FROM) magne_(job|step|suspended|start|key|hold|backlog)`)

func (r *recorder) Driver() driver.Driver { return r.driver }

func (r *recorder) Connect(context.Context) (driver.Conn, error) {
	conn, err := r.driver.Open(r.source)
	return recordedConn{conn, r}, err
}

func (r *recorder) note(text string, args []driver.NamedValue) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if changesRows.MatchString(text) {
		write := sent{text: text}
		for _, a := range args {
			write.args = append(write.args, a.Value)
		}
		r.writes = append(r.writes, write)
	}
	if r.refuse == nil {
		return nil
	}
	return r.refuse(text)
}

// failWith sets the function that returns an error for each statement that must not reach the database.
func (r *recorder) failWith(refuse func(text string) error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refuse = refuse
}

type recordedConn struct {
	driver.Conn
	recorder *recorder
}

func (c recordedConn) CheckNamedValue(v *driver.NamedValue) error {
	if checker, ok := c.Conn.(driver.NamedValueChecker); ok {
		return checker.CheckNamedValue(v)
	}
	return driver.ErrSkip
}

func (c recordedConn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	return c.Conn.(driver.ExecerContext).ExecContext(ctx, text, args)
}

func (c recordedConn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	if err := c.recorder.note(text, args); err != nil {
		return nil, err
	}
	return c.Conn.(driver.QueryerContext).QueryContext(ctx, text, args)
}

func (c recordedConn) Prepare(text string) (driver.Stmt, error) {
	st, err := c.Conn.Prepare(text)
	return recordedStmt{st, c, text}, err
}

type recordedStmt struct {
	driver.Stmt
	conn recordedConn
	text string
}

func (s recordedStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return s.conn.QueryContext(ctx, s.text, args)
}

// lateRig is a running store whose statements are recorded.
type lateRig struct {
	*jobstore.Store
	*recorder
	t     *testing.T
	plain *sql.DB // its statements are not recorded
}

func newLateRig(t *testing.T, driverName, source string) *lateRig {
	plain := storetest.Must(sql.Open(driverName, source))(t)
	t.Cleanup(func() { plain.Close() })
	r := &recorder{driver: plain.Driver(), source: source}
	db := sql.OpenDB(r)
	t.Cleanup(func() { db.Close() })
	return &lateRig{storetest.Start(t, db, jobstore.Options{Lease: time.Hour}), r, t, plain}
}

// rows returns the rows of the jobs, one on each line.
func (l *lateRig) rows() (lines []string) {
	for _, table := range []string{"magne_job", "magne_step", "magne_suspended", "magne_hold", "magne_start"} {
		lines = append(lines, l.rowsOf(table)...)
	}
	slices.Sort(lines)
	return lines
}

func (l *lateRig) rowsOf(table string) (lines []string) {
	rows := storetest.Must(l.plain.QueryContext(l.t.Context(), "SELECT * FROM "+table))(l.t)
	defer rows.Close()
	names := storetest.Must(rows.Columns())(l.t)
	for rows.Next() {
		values := make([]any, len(names))
		for i := range values {
			values[i] = new(sql.NullString)
		}
		storetest.Want(l.t, "the error of a scan", rows.Scan(values...), nil)
		fields := []string{table}
		for i, name := range names {
			fields = append(fields, fmt.Sprint(name, "=", values[i].(*sql.NullString).String))
		}
		lines = append(lines, strings.Join(fields, " "))
	}
	storetest.Want(l.t, "the error of a query", rows.Err(), nil)
	return lines
}

// nextMillisecond waits until the database's clock has advanced.
func (l *lateRig) nextMillisecond() {
	began := storetest.Must(l.Now(l.t.Context()))(l.t)
	testenv.Eventually(l.t, "the clock advances", func() bool { return storetest.Must(l.Now(l.t.Context()))(l.t).After(began) })
}

// deliver runs the recorded statements again, and calls after for each. It leaves out those that contain one of the texts.
func (l *lateRig) deliver(after func(sent), except ...string) {
	l.t.Helper()
	l.nextMillisecond()
	l.mu.Lock()
	writes := slices.Clone(l.writes)
	l.mu.Unlock()
	for _, w := range writes {
		if !slices.ContainsFunc(except, func(text string) bool { return strings.Contains(w.text, text) }) {
			storetest.Must(l.plain.ExecContext(l.t.Context(), w.text, w.args...))(l.t)
			after(w)
		}
	}
	l.nextMillisecond()
}

// takesRows has parts of the statements that take a start, a lease or a reservation. A late copy takes one for nobody.
var takesRows = []string{"INSERT INTO magne_start", "SET claim = claim + 1", "UPDATE magne_suspended SET retry = ?", "UPDATE magne_suspended SET retry = CAST"}

// wakesInSQLite is a part of the statement that makes jobs due. SQLite gets the time as an argument, so a copy has an old one.
const wakesInSQLite = "AS u SET due = ?"

// copiesChangeNothing fails if a copy of any earlier statement changes a row now.
func (l *lateRig) copiesChangeNothing(when string) {
	l.t.Helper()
	before := l.rows()
	l.deliver(func(w sent) {
		l.t.Helper()
		if diff := cmp.Diff(before, l.rows()); diff != "" {
			l.t.Fatalf("%s, a late copy has changed rows (-before +after):\n%s\n%s\n%v", when, diff, w.text, w.args)
		}
	}, append(slices.Clone(takesRows), wakesInSQLite)...)
}
