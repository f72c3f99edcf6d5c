package localdata

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
)

// table holds the rows that a query has returned.
type table struct {
	columns []string
	rows    [][]any
}

type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

func query(ctx context.Context, db querier, statement string, args ...any) (t table, err error) {
	rows, err := db.QueryContext(ctx, statement, args...)
	if err != nil {
		return t, err
	}
	defer rows.Close()
	if t.columns, err = rows.Columns(); err != nil {
		return t, err
	}
	for rows.Next() {
		row := make([]any, len(t.columns))
		targets := make([]any, len(row))
		for i := range row {
			targets[i] = &row[i]
		}
		if err := rows.Scan(targets...); err != nil {
			return t, err
		}
		t.rows = append(t.rows, row)
	}
	return t, rows.Err()
}

// keys returns the first column.
func (t table) keys() (all []any) {
	for _, row := range t.rows {
		all = append(all, row[0])
	}
	return all
}

// list returns placeholders such as ($3, $4), for n values that follow others.
func list(others, n int) string {
	all := make([]string, n)
	for i := range all {
		all[i] = fmt.Sprint("$", others+i+1)
	}
	return "(" + strings.Join(all, ", ") + ")"
}

// insertInto adds the rows to the table name, and returns the keys of those that it has written. onConflict
// continues the words ON CONFLICT.
func (t table) insertInto(ctx context.Context, db querier, name, onConflict string) (written []any, err error) {
	const rowsPerStatement = 50
	for rows := range slices.Chunk(t.rows, rowsPerStatement) {
		var values []string
		var args []any
		for _, row := range rows {
			values = append(values, list(len(args), len(row)))
			args = append(args, row...)
		}
		statement := fmt.Sprintf("INSERT INTO %s (%s) VALUES %s ON CONFLICT %s RETURNING %s",
			name, strings.Join(t.columns, ", "), strings.Join(values, ", "), onConflict, t.columns[0])
		result, err := query(ctx, db, statement, args...)
		if err != nil {
			return nil, fmt.Errorf("write to %s: %w", name, err)
		}
		written = append(written, result.keys()...)
	}
	return written, nil
}
