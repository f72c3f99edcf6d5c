package jobstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/database/failover"
	"github.com/magne-actors/magne-actors/internal/database/pooler"
	"github.com/magne-actors/magne-actors/internal/jobschema"
)

// Check verifies that an instance could use the database, and changes nothing. exists is false if the
// tables are missing and [Store.Prepare] would create them.
func (s *Store) Check(ctx context.Context) (exists bool, err error) {
	d, err := s.dialectOf(ctx)
	if err != nil {
		return false, err
	}
	id, err := s.checkSchema(ctx, jobschema.All()[:jobschema.Records+1])
	if isMissingTable(err) {
		return false, s.checkCreate(ctx, d)
	} else if err != nil {
		return true, err
	}
	s.id.Store(&id)
	applied, _, err := s.splitMigrations(ctx)
	for _, table := range jobschema.Tables(applied) {
		if err == nil {
			err = s.checkChanges(ctx, table)
		}
	}
	return true, err
}

// splitMigrations asks the database which migrations are applied.
func (s *Store) splitMigrations(ctx context.Context) (applied, pending []jobschema.Migration, err error) {
	all := jobschema.All()
	for i := range all {
		if ok, err := s.isApplied(ctx, all[i:i+1]); !ok {
			return all[:i], all[i:], err
		}
	}
	return all, nil, nil
}

// checkChanges returns an error if the user may not insert, update and delete the rows of a table.
func (s *Store) checkChanges(ctx context.Context, table string) error {
	rows, err := s.db.QueryContext(ctx, "SELECT * FROM "+table+" WHERE 1 = 0")
	if err != nil {
		return err
	}
	names, err := rows.Columns()
	if err := errors.Join(err, rows.Close()); err != nil {
		return err
	}
	for _, statement := range []string{
		fmt.Sprintf("INSERT INTO %[1]s SELECT * FROM %[1]s", table),
		fmt.Sprintf("UPDATE %s SET %[2]s = %[2]s", table, names[0]),
		"DELETE FROM " + table,
	} {
		if _, err := s.db.ExecContext(ctx, statement+" WHERE 1 = 0"); err != nil {
			return err
		}
	}
	return nil
}

// PendingMigrations names the features whose tables or columns the database lacks, or returns "". allowed
// says whether an instance could add them by itself. It changes nothing.
func (s *Store) PendingMigrations(ctx context.Context) (missing string, allowed bool, err error) {
	d, err := s.dialectOf(ctx)
	if err != nil {
		return "", false, err
	}
	_, pending, err := s.splitMigrations(ctx)
	if err != nil || len(pending) == 0 || !d.postgres {
		return features(pending), true, err
	}
	err = s.db.QueryRowContext(ctx, "SELECT "+mayCreate+" AND pg_has_role(relowner, 'USAGE') FROM pg_class WHERE oid = 'magne_job'::regclass").Scan(&allowed)
	return features(pending), allowed, err
}

// checkWritable notices a read-only server, a new default isolation level, a deleted file and a failing disk, even while
// there is nothing to write. It also reads the clock of PostgreSQL.
func (s *Store) checkWritable(ctx context.Context) error {
	if !s.dialect.Load().postgres {
		if err := s.CheckFile(ctx); err != nil {
			return err
		}
		return s.repairLog(ctx)
	}
	var readOnly, serializes bool
	var now int64
	asked := time.Now()
	err := s.read(ctx, statement{
		sql: "SELECT {now}, " + failover.ReadOnly + ", " + pooler.Serializes,
		row: func(r *sql.Rows) error { return r.Scan(&now, &readOnly, &serializes) },
	})
	if err == nil {
		s.noteClock(asked, now)
	}
	if serializes {
		s.db.UseReadCommitted()
	}
	if readOnly {
		return failover.ErrReadOnly
	}
	return err
}

// CheckFile returns an error if an SQLite file that the program has opened was deleted or replaced. It is
// called after each durable write, so that no message is acked whose job exists only in a deleted file.
func (s *Store) CheckFile(ctx context.Context) error {
	if file, ok := s.db.Driver().(ownFile); ok {
		return file.CheckFile(ctx)
	}
	return nil
}

// mayCreate is true in PostgreSQL if the user may create tables.
const mayCreate = "coalesce(has_schema_privilege(current_schema(), 'CREATE'), false)"

func (s *Store) checkCreate(ctx context.Context, d *dialect) error {
	if !d.postgres {
		return nil
	}
	var allowed bool
	err := s.db.QueryRowContext(ctx, "SELECT "+mayCreate).Scan(&allowed)
	if err == nil && !allowed {
		return errors.New("its tables are missing, and this user may not create them: `magne-actors job schema ROLE` prints the SQL for an administrator")
	}
	return err
}
