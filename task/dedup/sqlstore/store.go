package sqlstore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/dedup"
)

// Dialect selects the database's placeholder syntax.
type Dialect uint8

const (
	Question Dialect = iota // ?: SQLite 3.24 and later
	Postgres                // $1, $2
)

// Options of New; the zero value is usable.
type Options struct {
	Dialect Dialect
	Table   string // "magne_dedup" by default; letters, digits, _ and one . for a schema
}

// Store implements dedup.Store. It is safe for concurrent use.
type Store struct {
	db *sql.DB
	o  Options
}

var _ dedup.Store = (*Store)(nil)

// tables matches table names that need no quoting.
const tables = `^[A-Za-z_][A-Za-z0-9_]*(\.[A-Za-z_][A-Za-z0-9_]*)?$`

// New returns a store that uses db. The caller remains responsible for closing db. New panics if the
// table name is invalid.
func New(db *sql.DB, o Options) *Store {
	o.Table = cmp.Or(o.Table, "magne_dedup")
	if !regexp.MustCompile(tables).MatchString(o.Table) {
		panic(fmt.Sprintf("sqlstore: %q is not a valid table name", o.Table))
	}
	return &Store{db: db, o: o}
}

// Schema returns the statement that creates the table if it is missing. The column until holds Unix
// milliseconds on the database's clock: the end of the lease, or the time of marking if done is 1.
// The column id holds the key, or its SHA-256 if the key is longer than 512 bytes or not valid text.
func (s *Store) Schema() string {
	return "CREATE TABLE IF NOT EXISTS " + s.o.Table +
		" (id VARCHAR(512) PRIMARY KEY, token BIGINT NOT NULL, until BIGINT NOT NULL, done SMALLINT NOT NULL)"
}

// Create runs Schema. Several processes may call it at once.
func (s *Store) Create(ctx context.Context) error {
	_, err := s.db.ExecContext(ctx, s.Schema())
	if err != nil { // despite IF NOT EXISTS, PostgreSQL fails if another process has created the table meanwhile
		_, err = s.db.ExecContext(ctx, s.Schema())
	}
	if err != nil {
		return fmt.Errorf("sqlstore: create the table %s: %w", s.o.Table, err)
	}
	return nil
}

// Sweep deletes keys that were marked as done, or whose lease expired, more than keep ago, and
// returns their number. Call it periodically. keep must exceed the time within which a message can be
// redelivered; one day is typical.
func (s *Store) Sweep(ctx context.Context, keep time.Duration) (int64, error) {
	r, err := s.db.ExecContext(ctx, s.q("DELETE FROM @ WHERE until < NOW - ?"), keep.Milliseconds())
	if err != nil {
		return 0, fmt.Errorf("sqlstore: sweep: %w", err)
	}
	return r.RowsAffected()
}

// Once runs effect in a transaction that also marks the key as done, and reports whether it
// committed. false means that the key was already done, so effect was not called, or was rolled back
// because another caller was faster. If effect returns an error, everything is rolled back. Work that
// effect does outside tx is not covered. Once blocks while another transaction is marking the same
// key. Like Mark, it refuses an empty key.
func (s *Store) Once(ctx context.Context, key string, effect func(ctx context.Context, tx *sql.Tx) error) (ran bool, err error) {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return false, fmt.Errorf("sqlstore: %w", err)
	}
	defer func() { _ = tx.Rollback() }() // after Commit it does nothing
	ran, err = s.Mark(ctx, tx, key)
	if err != nil || !ran {
		return false, err
	}
	if err := effect(ctx, tx); err != nil {
		return false, err
	}
	if err := tx.Commit(); err != nil {
		return false, fmt.Errorf("sqlstore: commit %q: %w", key, err)
	}
	return true, nil
}

// Mark marks the key as done in the caller's transaction. It returns false if the key was already
// done; the caller should then roll back. Call Mark first: the row lock blocks other transactions for
// the same key until tx ends.
//
// For an empty key, which dedup.KeyOf returns for a job without an ID, Mark returns a task.Discard
// error. A second run of such a job cannot be told from another job.
func (s *Store) Mark(ctx context.Context, tx *sql.Tx, key string) (bool, error) {
	if key == "" {
		return false, task.Discard(errors.New("sqlstore: the key is empty: send the job with an id, or derive the key from its arguments"))
	}
	// With separate statements, a lease that begins between them would look like a key that is done.
	const query = "INSERT INTO @ AS d (id, token, until, done) VALUES (?, 1, NOW, 1) " +
		"ON CONFLICT (id) DO UPDATE SET done = 1, until = excluded.until WHERE d.done = 0"
	n, err := affected(tx.ExecContext(ctx, s.q(query), idOf(key)))
	return n > 0, wrap("mark", key, err)
}

// Begin implements dedup.Store.
func (s *Store) Begin(ctx context.Context, key string, lease time.Duration) (dedup.State, dedup.Token, error) {
	token := time.Now().UnixNano()
	const insert = "INSERT INTO @ (id, token, until, done) VALUES (?, ?, NOW + ?, 0) ON CONFLICT (id) DO NOTHING"
	n, err := affected(s.db.ExecContext(ctx, s.q(insert), idOf(key), token, lease.Milliseconds()))
	if err != nil {
		return 0, 0, wrap("begin", key, err)
	}
	if n > 0 {
		return dedup.Fresh, dedup.Token(token), nil
	}
	var old, end, now int64
	var done int
	row := s.db.QueryRowContext(ctx, s.q("SELECT token, until, done, NOW FROM @ WHERE id = ?"), idOf(key))
	switch err := row.Scan(&old, &end, &done, &now); {
	case errors.Is(err, sql.ErrNoRows):
		return dedup.Running, 0, nil // the row was removed between the two statements
	case err != nil:
		return 0, 0, wrap("begin", key, err)
	case done == 1:
		return dedup.Done, 0, nil
	case end > now:
		return dedup.Running, 0, nil
	}
	token = max(token, old+1)
	r, err := s.db.ExecContext(ctx, s.q("UPDATE @ SET token = ?, until = NOW + ? WHERE id = ? AND token = ? AND until = ? AND done = 0"), token, lease.Milliseconds(), idOf(key), old, end)
	if n, err = affected(r, err); err != nil || n == 0 {
		return dedup.Running, 0, wrap("begin", key, err)
	}
	return dedup.Fresh, dedup.Token(token), nil
}

// Renew implements dedup.Store.
func (s *Store) Renew(ctx context.Context, key string, t dedup.Token, lease time.Duration) error {
	return s.change(ctx, "renew", key, "UPDATE @ SET until = NOW + ? WHERE id = ? AND token = ? AND done = 0", lease.Milliseconds(), idOf(key), int64(t))
}

// Done implements dedup.Store.
func (s *Store) Done(ctx context.Context, key string, t dedup.Token) error {
	// This also succeeds if the handler has already marked the key in its own transaction.
	return s.change(ctx, "done", key, "UPDATE @ SET done = 1, until = NOW WHERE id = ? AND token = ?", idOf(key), int64(t))
}

// Release implements dedup.Store. The row stays until Sweep, so that the next holder gets a larger
// token even if its clock is behind.
func (s *Store) Release(ctx context.Context, key string, t dedup.Token) error {
	err := s.change(ctx, "release", key, "UPDATE @ SET token = token + 1, until = 0 WHERE id = ? AND token = ? AND done = 0", idOf(key), int64(t))
	if errors.Is(err, dedup.ErrLostLease) {
		return nil
	}
	return err
}

func (s *Store) change(ctx context.Context, what, key, query string, args ...any) error {
	r, err := s.db.ExecContext(ctx, s.q(query), args...)
	n, err := affected(r, err)
	if err == nil && n == 0 {
		err = dedup.ErrLostLease
	}
	return wrap(what, key, err)
}

// longest is how many bytes a key may have in the table's column.
const longest = 512

// idOf returns the id column's value for a key: the key itself, or its hash if it does not fit. A key
// consists of ids and names of up to 255 arbitrary bytes each, but PostgreSQL accepts only 512
// characters of valid text without NUL.
func idOf(key string) string {
	if len(key) <= longest && utf8.ValidString(key) && !strings.ContainsRune(key, 0) {
		return key
	}
	sum := sha256.Sum256([]byte(key))
	return "sha256:" + hex.EncodeToString(sum[:])
}

func affected(r sql.Result, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	return r.RowsAffected()
}

func wrap(what, key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("sqlstore: %s %q: %w", what, key, err)
}

// SQL expressions for the current time in Unix milliseconds. PostgreSQL's clock_timestamp keeps
// advancing within a transaction, which may have waited for another one.
const (
	nowSQLite   = "CAST((julianday('now') - 2440587.5) * 86400000 AS INTEGER)"
	nowPostgres = "CAST(EXTRACT(EPOCH FROM clock_timestamp()) * 1000 AS BIGINT)"
)

// q expands a query for the dialect: @ becomes the table name, NOW the current time, and ? the
// dialect's placeholders.
func (s *Store) q(query string) string {
	now := nowSQLite
	if s.o.Dialect == Postgres {
		now = nowPostgres
	}
	query = strings.Replace(strings.Replace(query, "NOW", now, 1), "@", s.o.Table, 1)
	if s.o.Dialect != Postgres {
		return query
	}
	var b strings.Builder
	n := 0
	for _, r := range query {
		if r == '?' {
			n++
			b.WriteString("$" + strconv.Itoa(n))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
