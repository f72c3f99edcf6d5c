package pooler

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"math"
	"reflect"
	"slices"
	"sync/atomic"
	"time"
)

// DB is a database whose statements are not prepared, except with QueryPrepared.
// That does not apply to its transactions and
// single connections, where pgx prepares every statement except an ExecContext without arguments.
type DB struct {
	*sql.DB
	options atomic.Pointer[options] // nil until the database has been reached
	// unpreparedUntil is the Unix time until which QueryPrepared does not prepare its statements.
	unpreparedUntil atomic.Int64
	overrides       overrides

	refused atomic.Pointer[refusal] // the latest one, or nil
	turn    chan struct{}           // capacity 1; awaitIdle sends and receives, so that statements wait in order
}

// options go before the arguments of a statement. prepared is nil if no statement may be prepared.
type options struct{ plain, prepared []any }

// Preparer is implemented by a driver.Driver whose connections of pgx do not prepare statements by
// default, although the user has not asked for that.
type Preparer interface{ MayPrepare() bool }

// Wrap returns a DB. It does not connect.
func Wrap(db *sql.DB) *DB { return &DB{DB: db, turn: make(chan struct{}, 1)} }

// ExecContext is like the method of sql.DB.
func (db *DB) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	args, err := db.withOptions(ctx, args)
	if err != nil {
		return nil, err
	}
	var result sql.Result
	e, err := db.start(ctx, func(to executor) (err error) {
		result, err = to.ExecContext(ctx, query, args...)
		return err
	})
	return result, e.finish(err)
}

// QueryContext is like the method of sql.DB.
func (db *DB) QueryContext(ctx context.Context, query string, args ...any) (*Rows, error) {
	args, err := db.withOptions(ctx, args)
	if err != nil {
		return nil, err
	}
	return db.query(ctx, query, args)
}

// retryPreparedAfter is how long statements are not prepared after an error that may have any cause.
const retryPreparedAfter = time.Minute

// QueryPrepared is like QueryContext for a statement that is repeated often, and whose best plan does not
// depend on the size of a table. It prepares the statement on each connection.
//
// If a pooler has lost the statement or has it already, nothing was executed. It is then repeated
// unprepared, and no later one is prepared. Other poolers report that differently, so any other error
// suspends preparing for a while.
func (db *DB) QueryPrepared(ctx context.Context, query string, args ...any) (*Rows, error) {
	o, err := db.loadOptions(ctx)
	if err != nil {
		return nil, err
	}
	if o.prepared == nil || time.Now().Unix() < db.unpreparedUntil.Load() {
		return db.QueryContext(ctx, query, args...)
	}
	rows, err := db.query(ctx, query, slices.Concat(o.prepared, args))
	if isFromPooler(err) {
		db.unpreparedUntil.Store(math.MaxInt64)
		return db.QueryContext(ctx, query, args...)
	}
	if err != nil {
		db.unpreparedUntil.Store(time.Now().Add(retryPreparedAfter).Unix())
	}
	return rows, err
}

// isFromPooler recognizes PostgreSQL's errors for a prepared statement that is missing or exists already.
func isFromPooler(err error) bool {
	e, ok := errors.AsType[interface {
		error
		SQLState() string
	}](err)
	return ok && (e.SQLState() == "26000" || e.SQLState() == "42P05")
}

// Row is the result of QueryRowContext.
type Row struct {
	rows *Rows
	err  error
}

// Scan is like the method of sql.Row.
func (r Row) Scan(dest ...any) error {
	if r.err != nil {
		return r.err
	}
	err := sql.ErrNoRows
	if r.rows.Next() {
		err = r.rows.Scan(dest...)
	}
	return cmp.Or(r.rows.Close(), err)
}

// QueryRowContext is like the method of sql.DB.
func (db *DB) QueryRowContext(ctx context.Context, query string, args ...any) Row {
	rows, err := db.QueryContext(ctx, query, args...)
	return Row{rows, err}
}

func (db *DB) withOptions(ctx context.Context, args []any) ([]any, error) {
	o, err := db.loadOptions(ctx)
	if err != nil {
		return nil, err
	}
	return slices.Concat(o.plain, args), nil
}

func (db *DB) loadOptions(ctx context.Context) (*options, error) {
	if o := db.options.Load(); o != nil {
		return o, nil
	}
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	p, ok := db.Driver().(Preparer)
	err = conn.Raw(func(c any) error { db.options.Store(optionsFor(c, ok && p.MayPrepare())); return nil })
	return db.options.Load(), err
}

// optionsFor returns the values of pgx.QueryExecMode for a connection. It returns none if conn does not
// belong to pgx, or if the user has chosen a mode. It uses reflection for conn.Conn().Config(), so that
// programs with another driver do not link pgx.
func optionsFor(conn any, mayPrepare bool) *options {
	o := new(options)
	v := reflect.ValueOf(conn)
	if v.Kind() != reflect.Pointer || v.Type().Elem().PkgPath() != "github.com/jackc/pgx/v5/stdlib" {
		return o
	}
	config := v.MethodByName("Conn").Call(nil)[0].MethodByName("Config").Call(nil)[0].Elem()
	mode := config.FieldByName("DefaultQueryExecMode")
	const cacheStatement, exec = 1, 4
	isDefault := mode.Int() == cacheStatement
	if isDefault {
		o.plain = []any{reflect.ValueOf(exec).Convert(mode.Type()).Interface()}
	}
	if (isDefault || mayPrepare) && config.FieldByName("StatementCacheCapacity").Int() > 0 {
		o.prepared = []any{reflect.ValueOf(cacheStatement).Convert(mode.Type()).Interface()}
	}
	return o
}
