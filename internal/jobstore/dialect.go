package jobstore

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/database/pooler"
	"github.com/magne-actors/magne-actors/internal/database/sqlstate"
)

// dialect holds the differences between the two databases.
type dialect struct {
	*strings.Replacer // fills the placeholders in a statement
	postgres          bool
	// synchronous is SQLite's setting of that name if claims may lower it, and otherwise 0.
	synchronous int
	// exclusive is true for SQLite without write-ahead logging, where a write locks out all reads.
	exclusive bool
}

func postgres() *dialect {
	return &dialect{postgres: true, Replacer: strings.NewReplacer(
		"{now}", "CAST(date_part('epoch', statement_timestamp()) * 1000 AS BIGINT)",
		"{rows}", "jsonb_array_elements(CAST(CAST($1 AS TEXT) AS jsonb))",
		"{among}", "= ANY (ARRAY(SELECT jsonb_array_elements_text(CAST(CAST($1 AS TEXT) AS jsonb))))",
		"{among2}", "IN (SELECT jsonb_array_elements_text(CAST(CAST($2 AS TEXT) AS jsonb)))",
		"{in}", "= ANY (ARRAY(", // IN can become a join that reads all candidates for each row of the subquery
		"{endIn}", "))",
		"{concat}", "string_agg",
		"{bytes}", "octet_length",
		"{skipLocked}", "FOR UPDATE SKIP LOCKED",
		"{unsynced}", "(SELECT set_config('synchronous_commit', 'off', true)) IS NOT NULL",
	)}
}

// raiseSynchronousCommit is a condition that is always true. It makes the transaction's commit wait for
// the disk. Every value other than off does that already, and some also wait for replicas.
const raiseSynchronousCommit = `(SELECT CASE current_setting('synchronous_commit')
  WHEN 'off' THEN set_config('synchronous_commit', 'on', true) ELSE '' END) IS NOT NULL`

// planAgain is a condition that is always true. It makes PostgreSQL plan the checks of foreign keys again. A plan
// from when the table was empty would read all of a new backlog for each row, until the table is next analyzed.
const planAgain = "(SELECT set_config('plan_cache_mode', 'force_custom_plan', true)) IS NOT NULL"

// synced wraps an INSERT, UPDATE or DELETE for PostgreSQL, so that it is on disk when it returns, whatever
// the database's default is. A setting of the session would not work behind a pooler, and would affect the
// program's other users of the connection.
func synced(statement string) string {
	result := "SELECT * FROM written WHERE "
	if !strings.Contains(statement, "RETURNING") {
		result = "SELECT 1 WHERE NOT " // no row
	}
	return "WITH written AS (" + statement + ") " + result + raiseSynchronousCommit
}

// sqlite returns the dialect in which the function each reads the rows of a batch, and the function bytes
// measures a text.
func sqlite(each, bytes string) *dialect {
	return &dialect{Replacer: strings.NewReplacer(
		"{rows}", each+"(?1)",
		"{among}", "IN (SELECT value FROM json_each(?1))",
		"{among2}", "IN (SELECT value FROM json_each(?2))",
		"{in}", "IN (",
		"{endIn}", ")",
		"{concat}", "group_concat",
		"{bytes}", bytes,
		"{skipLocked}", "",
		"{unsynced}", "true",
		// Some drivers bind $N by the order of appearance, and only ?N by its number.
		"$1", "?1", "$2", "?2", "$3", "?3", "$4", "?4", "$5", "?5", "$6", "?6", "$7", "?7", "$8", "?8", "$9", "?9",
	)}
}

// text returns the SQL of a statement for this database.
//
// SQLite runs in this process, so {now} is a further parameter with the time by Go's clock, which tests
// can control.
func (d *dialect) text(st statement) string {
	text := d.Replace(st.sql)
	if d.postgres {
		return text
	}
	return strings.ReplaceAll(text, "{now}", "?"+strconv.Itoa(len(st.args)+1))
}

// arguments returns the arguments for the statement's text.
func (d *dialect) arguments(st statement) []any {
	if d.postgres || !strings.Contains(st.sql, "{now}") {
		return st.args
	}
	return append(slices.Clip(st.args), time.Now().UnixMilli())
}

// detect asks the database what it is. The driver's type would not tell, because it may be wrapped.
func detect(ctx context.Context, db *pooler.DB) (*dialect, error) {
	var text string
	err := db.QueryRowContext(ctx, "SELECT version()").Scan(&text)
	if err != nil && !sqlstate.IsFromSQLite(err) {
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
		return postgres(), db.CheckIsolation(ctx)
	}
	db.UseBusyTimeout()
	// json_each formats a row as text again for each column. jsonb_each, of SQLite 3.51, saves a third of
	// the CPU time of a write.
	each := "jsonb_each"
	if _, err := db.ExecContext(ctx, "SELECT 1 FROM jsonb_each('[]')"); err != nil {
		each = "json_each"
	}
	// length reads the whole text. octet_length, of SQLite 3.43, does not.
	bytes := "octet_length"
	if _, err := db.ExecContext(ctx, "SELECT octet_length('')"); err != nil {
		bytes = "length"
	}
	d := sqlite(each, bytes)
	if err := db.QueryRowContext(ctx, "PRAGMA journal_mode").Scan(&text); err != nil || text != "wal" {
		d.exclusive = true
		return d, err // without a write-ahead log, a commit that is not synced can corrupt the file
	}
	return d, db.QueryRowContext(ctx, "PRAGMA synchronous").Scan(&d.synchronous)
}
