package jobstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/database/dbfault"
	"github.com/magne-actors/magne-actors/internal/database/sqlstate"
	"github.com/magne-actors/magne-actors/internal/jobschema"
)

// This file applies the migrations of the package jobschema. The database has no list of the applied
// ones: a migration counts as applied if its tables and columns can be read.

// Version is the version of the schema. A release refuses a database with a higher version than its
// own. New tables and columns do not change it, because the previous release can share such a database.
const Version = jobschema.Version

// ErrNewerSchema is wrapped by the error for a database that a newer release has set up.
var ErrNewerSchema = errors.New("the database has a newer schema")

// Schema returns the statements that create the store's tables or bring them up to date, for
// PostgreSQL or else for SQLite. They are safe to repeat, and are needed only if the store's database
// user may not create or alter tables.
func Schema(forPostgres bool) string { return jobschema.Script(forPostgres) }

// lockedPause is how long a migration is not tried again after it has waited for a lock in vain. Each attempt
// delays the writes of all instances.
const lockedPause = 10 * time.Second

type schemaState struct {
	check string // the query of isSchemaCurrent

	mu       lock // held by prepare, and guards the fields below
	locked   error
	lockedAt time.Time // when a migration has last failed with the error locked
}

func newSchemaState() schemaState {
	return schemaState{
		mu:    make(lock, 1),
		check: "SELECT version, id FROM magne_meta WHERE NOT EXISTS (" + jobschema.Probe(jobschema.All()) + ")",
	}
}

// Prepare checks the schema's version, and adds the tables and columns that are missing.
// [Open] and [Store.Run] call it.
func (s *Store) Prepare(ctx context.Context) error {
	if err := s.prepare(ctx); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	return nil
}

func (s *Store) prepare(ctx context.Context) error {
	if s.isSchemaCurrent(ctx) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	if err := s.schema.mu.acquire(ctx); err != nil {
		return err
	}
	defer s.schema.mu.release()
	d, err := s.dialectOf(ctx)
	if err != nil {
		return s.noteDamage(err)
	}
	id, err := s.ensureTables(ctx, d)
	if err == nil && d.postgres && id != s.ID() {
		_, err = s.MeasureClock(ctx)
	}
	if err == nil && id != s.ID() { // last, because the pools begin to consume when the store has an id
		s.id.Store(&id)
		s.noteChange()
	}
	return s.noteDamage(err)
}

// isSchemaCurrent checks with one prepared query that prepare has nothing to do. It returns false if in doubt.
func (s *Store) isSchemaCurrent(ctx context.Context) (current bool) {
	if ctx.Err() != nil || s.ID() == "" {
		return false
	}
	st := statement{sql: s.schema.check, row: func(r *sql.Rows) error {
		var version int
		var id string
		err := r.Scan(&version, &id)
		current = version <= Version && id == s.ID()
		return err
	}}
	rows := s.queryPrepared(context.WithoutCancel(ctx), st) // see pollRow
	if rows == nil || scanAll(rows, st) != nil {
		return false
	}
	return current
}

// ensureTables creates the tables that the Store relies on if they are missing, and returns the
// database's id.
func (s *Store) ensureTables(ctx context.Context, d *dialect) (id string, err error) {
	needed := jobschema.All()
	id, missing := s.checkSchema(ctx, needed)
	if missing == nil || errors.Is(missing, ErrNewerSchema) || dbfault.IsDamaged(missing) {
		return id, missing
	}
	err = s.db.PingContext(ctx)
	// Unlike a statement, a ping does not wait for an open connection if a further one is refused.
	onlyPingRefused := sqlstate.Is(err, sqlstate.TooManyConnections) && !sqlstate.Is(missing, sqlstate.TooManyConnections)
	if err != nil && !onlyPingRefused {
		return "", missing
	}
	if id, err = s.checkSchema(ctx, needed); err == nil { // only the connection was stale
		return id, nil
	}
	pending := needed
	if id != "" { // repeating an applied migration would lock tables that other instances are using
		if _, pending, err = s.splitMigrations(ctx); err != nil {
			return "", err
		}
	}
	if time.Since(s.schema.lockedAt) < lockedPause {
		return "", s.schema.locked
	}
	if err := s.apply(ctx, d, pending); sqlstate.Is(err, "55P03") { // lock_not_available
		s.schema.locked = fmt.Errorf("cannot add the tables or columns for %s, because another transaction has a lock; "+
			"the next attempt is in %v: %w", features(pending), lockedPause, err)
		s.schema.lockedAt = time.Now()
		return "", s.schema.locked
	} else if err != nil {
		return "", fmt.Errorf("cannot read the store's tables (%w) or create them (`magne-actors job schema ROLE` prints the SQL): %w", missing, err)
	}
	if s.ID() != "" {
		s.options.Logger.Error("a table or column of the job store was missing and has been created again, without its data", "err", missing)
	}
	return s.checkSchema(ctx, needed)
}

// features names what depends on the migrations.
func features(migrations []jobschema.Migration) string {
	var names []string
	for _, m := range migrations {
		names = append(names, m.Feature)
	}
	return strings.Join(names, ", ")
}

// isApplied reports whether the tables and columns of the migrations exist and may be read.
func (s *Store) isApplied(ctx context.Context, migrations []jobschema.Migration) (bool, error) {
	err := twice(func() error {
		_, err := s.db.ExecContext(ctx, jobschema.Probe(migrations))
		return err
	})
	if isMissingTable(err) || isMissingColumn(err) || isDenied(err) {
		return false, nil
	}
	return err == nil, err
}

// checkSchema returns the database's id, or an error if it has a newer version or lacks a migration.
func (s *Store) checkSchema(ctx context.Context, migrations []jobschema.Migration) (id string, err error) {
	var version int
	if err := s.db.QueryRowContext(ctx, "SELECT version, id FROM magne_meta").Scan(&version, &id); err != nil {
		return "", err
	}
	if version > Version {
		return "", fmt.Errorf("%w: it has version %d, and this release supports version %d; upgrade magne-actors", ErrNewerSchema, version, Version)
	}
	_, err = s.db.ExecContext(ctx, jobschema.Probe(migrations))
	return id, err
}

// apply runs migrations in one transaction.
func (s *Store) apply(ctx context.Context, d *dialect, migrations []jobschema.Migration) error {
	var statements []string
	if d.postgres {
		// IF NOT EXISTS fails if another instance is creating the same table. And while a statement
		// waits for its lock on a table, all other writes wait too.
		statements = []string{"SET TRANSACTION ISOLATION LEVEL READ COMMITTED", "SELECT pg_advisory_xact_lock(469853302373)", "SET LOCAL lock_timeout = '500ms'"}
	}
	for _, m := range migrations {
		statements = append(statements, m.Statements(d.postgres)...)
	}
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after the commit
	for _, statement := range statements {
		if _, err := tx.ExecContext(ctx, statement); err != nil && !isDuplicateColumn(err) {
			return err
		}
	}
	return tx.Commit()
}
