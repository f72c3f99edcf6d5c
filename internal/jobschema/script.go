package jobschema

import (
	"fmt"
	"strings"
)

// Script returns the SQL of all migrations for an administrator. It is safe to repeat. For SQLite it
// therefore leaves out the added columns, which an instance can always add by itself.
func Script(postgres bool) string {
	var b strings.Builder
	for _, m := range All() {
		create := placeholders(postgres).Replace(m.Create)
		if !postgres {
			b.WriteString(create)
			continue
		}
		for _, c := range m.Columns {
			column := fmt.Sprintf("pg_attribute WHERE attrelid = '%s'::regclass AND attname = '%s'", c.Table, c.Name)
			b.WriteString(unlessExists(column, c.add(postgres)+";\n"))
		}
		b.WriteString(AvoidLocks(create))
	}
	return b.String()
}

// AvoidLocks rewrites the statements for PostgreSQL that create an index or a foreign key, so that they can
// run while the tables are in use. Each statement must end with a semicolon and a newline.
func AvoidLocks(statements string) string {
	var b strings.Builder
	for statement := range strings.SplitAfterSeq(statements, ";\n") {
		if strings.HasPrefix(statement, "CREATE INDEX") || strings.Contains(statement, " REFERENCES ") {
			_, rest, _ := strings.Cut(statement, "IF NOT EXISTS ")
			name, _, _ := strings.Cut(rest, " ")
			statement = unlessExists("pg_class WHERE oid = to_regclass(quote_ident(current_schema()) || '."+name+"')", statement)
		}
		b.WriteString(statement)
	}
	return b.String()
}

// unlessExists skips a statement if the catalog has the given row, because even with IF NOT EXISTS it would
// wait for its lock, and all writes would wait behind it. If the statement is needed, it waits for 2 s at
// most. Autovacuum releases its lock after 1 s.
func unlessExists(row, statement string) string {
	return fmt.Sprintf("DO $$ BEGIN IF NOT EXISTS (SELECT FROM %s) THEN\n  SET LOCAL lock_timeout = '2s';\n  %sEND IF; END $$;\n", row, statement)
}
