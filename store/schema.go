package store

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/magne-actors/magne-actors/internal/database/pooler"
)

// Version is the version of the schema that this release reads and writes.
const Version = 1

// ErrNewerSchema is wrapped by the error for a database that a newer release has set up.
var ErrNewerSchema = errors.New("the database has a newer schema")

// schema creates whatever is missing. Times are Unix milliseconds by the database's clock.
//
// In magne_job, id is the key of a record; see copies.go. claim identifies the attempt that may write
// the outcome. until is the end of its lease, the due time of a waiting job, or the latest time at
// which the message of a cancelled job can be due. cancelled is when cancellation was requested. next
// is the id of the chain's next step, and until is then 0 once the sweep has seen that step's record.
//
// The indexes by task and by queue are on an expression, so that each list has only one index that it
// can use; see Filter.byState. With separate columns, the planners may choose one that matches most rows.
//
// In magne_key, job and claim identify the latest attempt that held a unique key. covered is the
// start of the latest earlier attempt that succeeded.
const schema = `CREATE TABLE IF NOT EXISTS magne_job (
  id TEXT{collate} PRIMARY KEY, state TEXT NOT NULL, version BIGINT NOT NULL, claim BIGINT NOT NULL,
  queue TEXT, task TEXT, digest BIGINT, attempt INTEGER, node TEXT, next TEXT,
  started BIGINT, updated BIGINT NOT NULL, until BIGINT, cancelled BIGINT,
  args TEXT, progress TEXT, error TEXT, result TEXT);
CREATE INDEX IF NOT EXISTS magne_job_state ON magne_job (state, updated);
CREATE INDEX IF NOT EXISTS magne_job_task ON magne_job ((state || ':' || task), updated);
CREATE INDEX IF NOT EXISTS magne_job_queue ON magne_job ((state || ':' || queue), updated);
CREATE TABLE IF NOT EXISTS magne_key (
  key TEXT PRIMARY KEY, job TEXT{collate} NOT NULL, claim BIGINT NOT NULL, covered BIGINT NOT NULL, updated BIGINT NOT NULL);
CREATE INDEX IF NOT EXISTS magne_key_updated ON magne_key (updated);
CREATE TABLE IF NOT EXISTS magne_meta (one INTEGER PRIMARY KEY, version INTEGER NOT NULL, id TEXT NOT NULL);
INSERT INTO magne_meta VALUES (1, {version}, '{id}') ON CONFLICT DO NOTHING;
`

// dialect holds the differences between the two databases.
type dialect struct {
	*strings.Replacer // fills the placeholders in a statement
	postgres          bool
	// synchronous is SQLite's setting of that name if claims may lower it, and otherwise 0.
	synchronous int
}

func postgres() *dialect {
	return &dialect{postgres: true, Replacer: strings.NewReplacer(
		"{collate}", ` COLLATE "C"`,
		"{now}", "CAST(EXTRACT(EPOCH FROM statement_timestamp()) * 1000 AS BIGINT)",
		"{rows}", "jsonb_array_elements(CAST(CAST($1 AS TEXT) AS jsonb))",
		"{among}", "= ANY (ARRAY(SELECT jsonb_array_elements_text(CAST(CAST($1 AS TEXT) AS jsonb))))",
		"{unsynced}", "set_config('synchronous_commit', 'off', true) IS NOT NULL",
	)}
}

func sqlite() *dialect {
	return &dialect{Replacer: strings.NewReplacer(
		"{collate}", "",
		"{now}", "CAST(ROUND((julianday('now') - 2440587.5) * 86400000) AS INTEGER)",
		"{rows}", "json_each($1)",
		"{among}", "IN (SELECT value FROM json_each($1))",
		"{unsynced}", "true",
	)}
}

// Schema returns the statements that create the store's tables, for PostgreSQL or else for SQLite.
// They are needed only if the store's database user may not create tables.
func Schema(forPostgres bool) string {
	d := sqlite()
	if forPostgres {
		d = postgres()
	}
	return strings.NewReplacer("{version}", strconv.Itoa(Version), "{id}", rand.Text()).Replace(d.Replace(schema))
}

// detect asks the database what it is. The driver's type would not tell, because it may be wrapped.
func detect(ctx context.Context, db *pooler.DB) (*dialect, error) {
	var text string
	err := db.QueryRowContext(ctx, "SELECT version()").Scan(&text)
	if err != nil && !strings.Contains(err.Error(), "no such function") {
		return nil, err
	}
	if err == nil {
		if !strings.HasPrefix(text, "PostgreSQL") {
			return nil, fmt.Errorf("the database is neither PostgreSQL nor SQLite, but %.40q", text)
		}
		// In any other encoding, one character that cannot be converted would fail its batch forever.
		if err := db.QueryRowContext(ctx, "SHOW server_encoding").Scan(&text); err != nil {
			return nil, err
		} else if text != "UTF8" {
			return nil, fmt.Errorf("the database has the encoding %s: use one that was created with ENCODING 'UTF8'", text)
		}
		return postgres(), nil
	}
	d := sqlite()
	if err := db.QueryRowContext(ctx, "PRAGMA journal_mode").Scan(&text); err != nil || text != "wal" {
		return d, err // without a write-ahead log, a commit that is not synced can corrupt the file
	}
	return d, db.QueryRowContext(ctx, "PRAGMA synchronous").Scan(&d.synchronous)
}

// Prepare checks the schema's version and creates the tables that are missing. [Open] and
// [Store.Run] call it.
func (s *Store) Prepare(ctx context.Context) error {
	if err := s.prepare(ctx); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	return nil
}

func (s *Store) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	d, err := s.dialectOf(ctx)
	if err != nil {
		return err
	}
	missing := s.checkSchema(ctx)
	if missing == nil || errors.Is(missing, ErrNewerSchema) {
		return missing
	}
	if err := s.db.PingContext(ctx); err != nil {
		return missing
	}
	if s.checkSchema(ctx) == nil { // only the connection was stale
		return nil
	}
	existed := s.ID() != ""
	if err := s.create(ctx, d); err != nil {
		return fmt.Errorf("cannot read the store's tables (%w) or create them (`magne-actors job schema ROLE` prints the SQL): %w", missing, err)
	}
	if existed {
		s.options.Logger.Error("a table of the job store was missing and has been created again, without its records", "err", missing)
	}
	return s.checkSchema(ctx)
}

func (s *Store) checkSchema(ctx context.Context) error {
	var version int
	var id string
	if err := s.db.QueryRowContext(ctx, "SELECT version, id FROM magne_meta").Scan(&version, &id); err != nil {
		return err
	}
	if version > Version {
		return fmt.Errorf("%w: it has version %d, and this release supports version %d; upgrade magne-actors", ErrNewerSchema, version, Version)
	}
	if _, err := s.db.ExecContext(ctx, "SELECT 1 FROM magne_job, magne_key WHERE 1 = 0"); err != nil {
		return err
	}
	s.id.Store(&id)
	return nil
}

func (s *Store) create(ctx context.Context, d *dialect) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after the commit
	statements := Schema(d.postgres)
	if d.postgres { // IF NOT EXISTS fails if another instance is creating the same table
		statements = "SELECT pg_advisory_xact_lock(469853302373);\n" + statements
	}
	for statement := range strings.SplitSeq(strings.TrimSuffix(statements, ";\n"), ";\n") {
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return tx.Commit()
}
