// Package sqlstore has only tests. They run task/dedup/sqlstore on SQLite and PostgreSQL.
package sqlstore
