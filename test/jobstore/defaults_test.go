package jobstore

import (
	"context"
	"database/sql"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/magne-actors/magne-actors/internal/database/dbfault"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/outbox"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
)

// This file tests databases, URLs and handles that were set up for an application and not for the store.

func testPostgresDefaults(t *testing.T, url string, admin *sql.DB) {
	for _, driver := range []string{"pgx", "postgres"} {
		t.Run("serializable with "+driver, func(t *testing.T) {
			testSerializable(t, openWith(t, driver, url+storetest.NewSchema(t, admin)+"&default_transaction_isolation=serializable"))
		})
	}
	t.Run("the schema is applied again", func(t *testing.T) {
		db := storetest.Open(t, url+storetest.NewSchema(t, admin))
		script := jobstore.Schema(true) + instance.Command(t, nil, "outbox", "schema", "postgres").Want(t, 0).Stdout
		storetest.Exec(t, db, script)
		vacuum := must(db.BeginTx(t.Context(), nil))(t)
		defer func() { _ = vacuum.Rollback() }()
		must(vacuum.ExecContext(t.Context(), "ANALYZE magne_job, magne_suspended, magne_outbox"))(t)
		must(db.ExecContext(storetest.Context(t), script))(t)
		want(t, "indexes", storetest.CountRows(t, db, "pg_indexes WHERE schemaname = current_schema() AND indexname IN ('magne_job_task', 'magne_outbox_due')"), 2)
	})
	t.Run("the parameters of other clients", func(t *testing.T) {
		storetest.Exec(t, admin, `CREATE SCHEMA "Shop"`)
		must(jobstore.Open(t.Context(), storetest.Open(t, url+"&schema=Shop&pgbouncer=true&connection_limit=1&pool_timeout=5&pool_max_conns=4"), jobstore.Options{}))(t)
		want(t, "rows", storetest.CountRows(t, admin, `"Shop".magne_meta`), 1)
		storetest.Exec(t, storetest.Open(t, url+"&schema=public"), "SELECT 1")

		_, err := jobstore.Open(t.Context(), storetest.Open(t, url+"&colour=red"), jobstore.Options{})
		storetest.WantError(t, err, "colour")
		want(t, "the store's remedy", dbfault.StoreRemedy(err), dbfault.RemedyParameter)
		_, remedy := outbox.Explain(err)
		want(t, "the outbox's remedy", remedy, dbfault.RemedyParameter)
	})
	t.Run("the application holds all connections", func(t *testing.T) {
		pool := must(pgxpool.New(t.Context(), url+storetest.NewSchema(t, admin)+"&pool_max_conns=1"))(t)
		defer pool.Close()
		db := stdlib.OpenDBFromPool(pool)
		defer db.Close()
		s := must(jobstore.Open(t.Context(), db, jobstore.Options{}))(t)
		defer must(pool.Acquire(t.Context()))(t).Release()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := s.Get(ctx, "a")
		instance.Contains(t, dbfault.StoreRemedy(err), "open a separate one")
	})
}

// testSerializable relies on PostgreSQL keeping the predicate locks of serializable transactions, which are
// what aborts others, for as long as an older one is open.
func testSerializable(t *testing.T, db *sql.DB) {
	application := must(db.BeginTx(t.Context(), nil))(t)
	defer func() { _ = application.Rollback() }()
	must(application.ExecContext(t.Context(), "SELECT 1"))(t)
	testOutbox(t, db, outbox.PostgresSchema)
	const locks = "pg_locks JOIN pg_class c ON c.oid = relation WHERE mode = 'SIReadLock' AND relnamespace = current_schema()::regnamespace"
	want(t, "predicate locks", storetest.CountRows(t, db, locks), 0)
	want(t, "the connections keep their default", storetest.CountRows(t, db, "pg_settings WHERE name = 'transaction_isolation' AND setting = 'serializable'"), 1)
}

func TestSQLiteWithoutSettings(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "jobs.db")
	var stores []*jobstore.Store
	for range 2 {
		stores = append(stores, storetest.Start(t, openWith(t, "sqlite", path), jobstore.Options{}))
	}
	var all sync.WaitGroup
	for worker, s := range stores {
		all.Go(func() {
			for i := range 10 {
				id := strconv.Itoa(10*worker + i)
				_, err := s.Cancel(t.Context(), id)
				want(t, "cancel", err, nil)
				_, err = s.Get(t.Context(), id)
				want(t, "status", err, nil)
			}
		})
	}
	all.Wait()
}
