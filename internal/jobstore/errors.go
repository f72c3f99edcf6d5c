package jobstore

import (
	"strings"

	"github.com/magne-actors/magne-actors/internal/database/sqlstate"
)

// This file recognizes the errors of the databases without importing a driver: those of PostgreSQL by
// their code, and those of SQLite by their message.

func mentions(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }

func isMissingTable(err error) bool {
	return sqlstate.Is(err, "42P01") || mentions(err, "no such table")
}

func isMissingColumn(err error) bool {
	return sqlstate.Is(err, "42703") || mentions(err, "no such column")
}

func isDenied(err error) bool { return sqlstate.Is(err, "42501") }

// isDuplicateColumn recognizes only SQLite's error, which does not end the transaction.
func isDuplicateColumn(err error) bool { return mentions(err, "duplicate column name") }
