package store

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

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

// stepSchema creates the tables for steps. Release 0.3.0 does not know them and can share the database,
// so they do not change Version. When any release deletes a record, the database deletes its rows here.
//
// In magne_step, job is the key of a record, and name begins with the StepKind. value is NULL while the
// job waits for the step, and empty if the time due came first. claim is that of the last attempt that
// waited for it.
//
// In magne_suspended, claim is that of the attempt that suspended the job. retry is the time until
// which an instance is publishing the message.
const stepSchema = `CREATE TABLE IF NOT EXISTS magne_step (
  job TEXT{collate} NOT NULL{cascade}, name TEXT{collate} NOT NULL,
  number INTEGER NOT NULL, at BIGINT NOT NULL, due BIGINT, claim BIGINT, value TEXT, PRIMARY KEY (job, name));
CREATE TABLE IF NOT EXISTS magne_suspended (
  job TEXT{collate} PRIMARY KEY{cascade}, claim BIGINT NOT NULL,
  queue TEXT NOT NULL, kind TEXT NOT NULL, due BIGINT NOT NULL, retry BIGINT NOT NULL, message TEXT NOT NULL);
CREATE INDEX IF NOT EXISTS magne_suspended_due ON magne_suspended (due);
CREATE INDEX IF NOT EXISTS magne_suspended_queue ON magne_suspended (queue, kind, due);
{trigger}`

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
		"{now}", "CAST(date_part('epoch', statement_timestamp()) * 1000 AS BIGINT)",
		"{rows}", "jsonb_array_elements(CAST(CAST($1 AS TEXT) AS jsonb))",
		"{among}", "= ANY (ARRAY(SELECT jsonb_array_elements_text(CAST(CAST($1 AS TEXT) AS jsonb))))",
		"{among2}", "IN (SELECT jsonb_array_elements_text(CAST(CAST($2 AS TEXT) AS jsonb)))",
		"{skipLocked}", "FOR UPDATE SKIP LOCKED",
		"{cascade}", " REFERENCES magne_job ON DELETE CASCADE",
		"{trigger}", "",
		"{unsynced}", "set_config('synchronous_commit', 'off', true) IS NOT NULL",
	)}
}

// sqlite returns the dialect in which the function each reads the rows of a batch.
func sqlite(each string) *dialect {
	return &dialect{Replacer: strings.NewReplacer(
		"{collate}", "",
		"{now}", "CAST(ROUND((julianday('now') - 2440587.5) * 86400000) AS INTEGER)",
		"{rows}", each+"($1)",
		"{among}", "IN (SELECT value FROM json_each($1))",
		"{among2}", "IN (SELECT value FROM json_each($2))",
		"{skipLocked}", "",
		"{cascade}", "", // SQLite ignores foreign keys by default
		"{trigger}", "CREATE TRIGGER IF NOT EXISTS magne_job_deleted AFTER DELETE ON magne_job BEGIN "+
			"DELETE FROM magne_step WHERE job = old.id; DELETE FROM magne_suspended WHERE job = old.id; END;\n",
		"{unsynced}", "true",
	)}
}

// Schema returns the statements that create the store's tables, for PostgreSQL or else for SQLite.
// They are needed only if the store's database user may not create tables.
func Schema(forPostgres bool) string {
	d := sqlite("json_each")
	if forPostgres {
		d = postgres()
	}
	return strings.NewReplacer("{version}", strconv.Itoa(Version), "{id}", rand.Text()).Replace(d.Replace(schema + stepSchema))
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
	// json_each formats a row as text again for each column. jsonb_each, of SQLite 3.51, saves a third of
	// the CPU time of a write.
	d := sqlite("jsonb_each")
	if _, err := db.ExecContext(ctx, "SELECT 1 FROM jsonb_each('[]')"); err != nil {
		d = sqlite("json_each")
	}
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
	if missing == nil {
		s.addStepTables(ctx, d)
	}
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
	if err := s.create(ctx, d, Schema(d.postgres)); err != nil {
		return fmt.Errorf("cannot read the store's tables (%w) or create them (`magne-actors job schema ROLE` prints the SQL): %w", missing, err)
	}
	if existed {
		s.options.Logger.Error("a table of the job store was missing and has been created again, without its records", "err", missing)
	}
	s.stepTables.Store(true)
	return s.checkSchema(ctx)
}

// migrateEvery is how often a failed attempt to add the tables for steps is repeated.
const migrateEvery = 10 * time.Second

// addStepTables migrates a database of release 0.3.0. Records keep working if that fails.
func (s *Store) addStepTables(ctx context.Context, d *dialect) {
	if s.stepTables.Load() {
		return
	}
	_, err := s.db.ExecContext(ctx, "SELECT 1 FROM magne_step, magne_suspended WHERE 1 = 0")
	if last := s.migrated.Load(); err != nil && (last == nil || time.Since(*last) >= migrateEvery) {
		s.migrated.Store(new(time.Now()))
		statements := d.Replace(stepSchema)
		if d.postgres { // while it waits for its lock on magne_job, all other writes wait too
			statements = "SET LOCAL lock_timeout = '500ms';\n" + statements
		}
		if err = s.create(ctx, d, statements); err == nil {
			_, err = s.db.ExecContext(ctx, "SELECT 1 FROM magne_step, magne_suspended WHERE 1 = 0")
		}
		if err != nil && last == nil && ctx.Err() == nil {
			s.options.Logger.Warn("cannot add the tables for steps to the job store, so only jobs without steps can run; "+
				"`magne-actors job schema ROLE` prints the SQL for an administrator", "store", s.options.Name, "err", err)
		}
	}
	if err == nil {
		s.stepTables.Store(true)
	}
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
	tables := "magne_job, magne_key"
	if s.stepTables.Load() {
		tables += ", magne_step, magne_suspended"
	}
	if _, err := s.db.ExecContext(ctx, "SELECT 1 FROM "+tables+" WHERE 1 = 0"); err != nil {
		return err
	}
	s.id.Store(&id)
	return nil
}

func (s *Store) create(ctx context.Context, d *dialect, statements string) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after the commit
	if d.postgres {                      // IF NOT EXISTS fails if another instance is creating the same table
		statements = "SELECT pg_advisory_xact_lock(469853302373);\n" + statements
	}
	for statement := range strings.SplitSeq(strings.TrimSuffix(statements, ";\n"), ";\n") {
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return tx.Commit()
}
