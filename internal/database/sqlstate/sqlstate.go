package sqlstate

import (
	"errors"
	"strings"
)

// TooManyConnections is the code with which PostgreSQL refuses a connection above the limit of the server, the
// database or the role.
const TooManyConnections = "53300"

// Is reports whether err is an error of PostgreSQL with this code, such as "42P01".
func Is(err error, code string) bool {
	if e, ok := errors.AsType[stateError](err); ok {
		return e.SQLState() == code
	}
	if e, ok := errors.AsType[fieldError](err); ok {
		return e.Get('C') == code
	}
	// A wrapper around a driver may keep only the text.
	return err != nil && strings.Contains(err.Error(), code)
}

// stateError is an error of pgx or lib/pq.
type stateError interface {
	error
	SQLState() string
}

// fieldError is an error of a version of lib/pq that has no SQLState method yet.
type fieldError interface {
	error
	Get(field byte) string
}

// IsFromSQLite reports whether err is SQLite's reply to a call of a function that only PostgreSQL has.
func IsFromSQLite(err error) bool {
	if err == nil {
		return false
	}
	return strings.Contains(err.Error(), "no such function") || strings.Contains(err.Error(), "database is locked")
}
