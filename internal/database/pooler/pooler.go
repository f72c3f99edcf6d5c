package pooler

import (
	"context"
	"database/sql"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"
)

// DB is a database whose statements are not prepared. That does not apply to its transactions and
// single connections, where pgx prepares every statement except an ExecContext without arguments.
type DB struct {
	*sql.DB
	options atomic.Pointer[[]any] // go before the arguments of a statement; nil until the database has been reached
}

// Wrap returns a DB. It does not connect.
func Wrap(db *sql.DB) *DB { return &DB{DB: db} }

// ExecContext is like the method of sql.DB.
func (db *DB) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	args, err := db.withOptions(ctx, args)
	if err != nil {
		return nil, err
	}
	return db.DB.ExecContext(ctx, query, args...)
}

// QueryContext is like the method of sql.DB.
func (db *DB) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	args, err := db.withOptions(ctx, args)
	if err != nil {
		return nil, err
	}
	return db.DB.QueryContext(ctx, query, args...)
}

// Row is the result of QueryRowContext.
type Row interface{ Scan(dest ...any) error }

type failedRow struct{ err error }

func (r failedRow) Scan(...any) error { return r.err }

// QueryRowContext is like the method of sql.DB.
func (db *DB) QueryRowContext(ctx context.Context, query string, args ...any) Row {
	args, err := db.withOptions(ctx, args)
	if err != nil {
		return failedRow{err}
	}
	return db.DB.QueryRowContext(ctx, query, args...)
}

func (db *DB) withOptions(ctx context.Context, args []any) ([]any, error) {
	if db.options.Load() == nil {
		conn, err := db.Conn(ctx)
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		if err := conn.Raw(func(c any) error { db.options.Store(new(optionsFor(c))); return nil }); err != nil {
			return nil, err
		}
	}
	return slices.Concat(*db.options.Load(), args), nil
}

// optionsFor returns pgx.QueryExecModeExec if conn belongs to pgx and has the default mode. Otherwise it
// returns nothing. It uses reflection for conn.Conn().Config().DefaultQueryExecMode, so that programs
// with another driver do not link pgx.
func optionsFor(conn any) []any {
	v := reflect.ValueOf(conn)
	if v.Kind() != reflect.Pointer || v.Type().Elem().PkgPath() != "github.com/jackc/pgx/v5/stdlib" {
		return nil
	}
	config := v.MethodByName("Conn").Call(nil)[0].MethodByName("Config").Call(nil)[0]
	mode := config.Elem().FieldByName("DefaultQueryExecMode")
	if fmt.Sprint(mode) != "cache statement" {
		return nil
	}
	const exec = 4 // pgx.QueryExecModeExec
	return []any{reflect.ValueOf(exec).Convert(mode.Type()).Interface()}
}
