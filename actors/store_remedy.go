package actors

import (
	"errors"

	"github.com/magne-actors/magne-actors/internal/database/dbfault"
)

const (
	remedyStoreOutage   = "Check that the database is running, accepts the login and has free disk space. Nothing is lost, and the pool continues by itself."
	remedyStoreSchema   = "Have an administrator run the SQL that `magne-actors job schema ROLE` prints, with the database user as ROLE. The pool then continues by itself."
	remedyStorePooler   = "Behind a pooler in transaction mode, add default_query_exec_mode=exec to the database's URL."
	remedyStoreMismatch = "Give all instances of this virtual host the same store.url. To move to another database, stop all instances that use the old one."
)

// postgresError is an error that a PostgreSQL server has sent. Both pgx and lib/pq implement it.
type postgresError interface {
	error
	SQLState() string
}

// storeRemedy says what to do about the error that has made the store unavailable.
func storeRemedy(err error) string {
	if remedy := dbfault.StoreRemedy(err); remedy != "" {
		return remedy
	}
	server, ok := errors.AsType[postgresError](err)
	if !ok {
		return remedyStoreOutage
	}
	switch server.SQLState() {
	case "42501", "42P01", "42703": // a permission, a table or a column is missing
		return remedyStoreSchema
	case "42P05", "26000": // a prepared statement exists twice or not at all; the program has wrapped pgx in another driver
		return remedyStorePooler
	}
	return remedyStoreOutage
}
