package store

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"github.com/magne-actors/magne-actors/internal/database/failover"
)

// Check verifies that an instance could use the database, and changes nothing. exists is false if the
// tables are missing and [Store.Prepare] would create them.
func (s *Store) Check(ctx context.Context) (exists bool, err error) {
	d, err := s.dialectOf(ctx)
	if err != nil {
		return false, err
	}
	if err := s.checkSchema(ctx); isMissingTable(err) {
		return false, s.checkCreate(ctx, d)
	} else if err != nil {
		return true, err
	}
	for _, statement := range []string{
		"INSERT INTO magne_job SELECT * FROM magne_job", "UPDATE magne_job SET updated = 0", "DELETE FROM magne_job",
		"INSERT INTO magne_key SELECT * FROM magne_key", "UPDATE magne_key SET updated = 0", "DELETE FROM magne_key",
	} {
		if _, err := s.db.ExecContext(ctx, statement+" WHERE 1 = 0"); err != nil {
			return true, err
		}
	}
	return true, nil
}

// checkWritable notices a read-only server even while there is nothing to write.
func (s *Store) checkWritable(ctx context.Context) error {
	if !s.dialect.Load().postgres {
		return nil
	}
	return s.read(ctx, statement{sql: "SELECT 1 WHERE " + failover.ReadOnly, row: func(*sql.Rows) error { return failover.ErrReadOnly }})
}

// isMissingTable recognizes PostgreSQL's error by its code, and SQLite's by its text.
func isMissingTable(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "42P01") || strings.Contains(err.Error(), "no such table"))
}

func (s *Store) checkCreate(ctx context.Context, d *dialect) error {
	if !d.postgres {
		return nil
	}
	var allowed bool
	err := s.db.QueryRowContext(ctx, "SELECT coalesce(has_schema_privilege(current_schema(), 'CREATE'), false)").Scan(&allowed)
	if err == nil && !allowed {
		return errors.New("its tables are missing, and this user may not create them: `magne-actors job schema ROLE` prints the SQL for an administrator")
	}
	return err
}
