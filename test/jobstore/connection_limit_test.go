package jobstore

import (
	"database/sql"
	"fmt"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/database/dbfault"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/outbox"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
)

func testConnectionLimits(t *testing.T, url string, admin *sql.DB) {
	// The limit does not apply to a superuser. A role uses the schema of its name by default.
	limitedTo := func(t *testing.T, role string, connections int) string {
		storetest.Exec(t, admin, fmt.Sprintf("CREATE ROLE %s LOGIN CONNECTION LIMIT %d; CREATE SCHEMA AUTHORIZATION %[1]s", role, connections))
		return url + "&user=" + role
	}
	t.Run("the server allows one connection", func(t *testing.T) {
		testJobsOnOneConnection(t, storetest.Open(t, limitedTo(t, "one", 1)))
	})
	t.Run("the server allows a Go program one connection", func(t *testing.T) {
		testJobsOnOneConnection(t, openWith(t, "pgx", limitedTo(t, "one_for_go", 1)))
	})
	t.Run("the URL allows one connection", func(t *testing.T) {
		testJobsOnOneConnection(t, storetest.Open(t, url+storetest.NewSchema(t, admin)+"&pool_max_conns=1"))
		testOutbox(t, storetest.Open(t, url+storetest.NewSchema(t, admin)+"&pool_max_conns=1"), outbox.PostgresSchema)
	})
	t.Run("the server allows no connection", func(t *testing.T) {
		_, err := jobstore.Open(t.Context(), storetest.Open(t, limitedTo(t, "zero", 0)), jobstore.Options{})
		storetest.WantError(t, err, "too many connections")
		instance.Contains(t, dbfault.StoreRemedy(err), "max_connections")
		_, remedy := outbox.Explain(err)
		instance.Contains(t, remedy, "max_connections")
	})
}

func testJobsOnOneConnection(t *testing.T, db *sql.DB) {
	s := storetest.Start(t, db, jobstore.Options{})
	var jobs sync.WaitGroup
	for i := range 20 {
		jobs.Go(func() {
			c, _, err := s.Claim(t.Context(), jobstore.Job{ID: fmt.Sprint(i), Key: fmt.Sprint(i)})
			if err != nil {
				t.Error(err)
				return
			}
			_, err = s.RecordStep(t.Context(), c, jobstore.StepKey{Name: "pay", Kind: jobstore.StepFunction}, 1, []byte("1"))
			want(t, "the step's error", err, nil)
			want(t, "the outcome is written", storetest.Finish(s, c, jobstore.Outcome{State: jobstore.Done}), true)
		})
	}
	jobs.Wait()
	want(t, "the outage", s.Outage(), nil)
	want(t, "finished jobs", must(s.Count(t.Context(), jobstore.Filter{}))(t)[jobstore.Done], 20)
}
