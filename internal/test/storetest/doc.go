// Package storetest holds the conformance tests that the job store must pass on every database and with
// every driver. A test passes [Cases] to [Run], with a function that opens an empty database:
//
//	storetest.Run(t, storetest.Cases(), func(t *testing.T) *sql.DB {
//		return storetest.Open(t, "sqlite:"+filepath.Join(t.TempDir(), "jobs.db"))
//	})
//
// The tests of package jobstore run the cases on SQLite and PostgreSQL with the program's drivers, and
// test/jobstore runs them with other drivers. A case needs only a store and its database, and is in the file
// that is named after the source file that it tests.
//
// The exported helpers are those that test/jobstore also uses. They fail the test instead of returning
// errors, and whatever they open or start ends with the test.
package storetest
