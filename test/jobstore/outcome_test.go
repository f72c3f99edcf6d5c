package jobstore

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Most outcomes are written without their job's arguments.
func TestARecordHasItsArgumentsEvenIfTheDatabaseHasLostTheClaim(t *testing.T) {
	t.Parallel()
	run := func(t *testing.T, url string) {
		db := storetest.Open(t, url)
		s := claimStore{storetest.Start(t, db, jobstore.Options{Lease: time.Hour}), t, db}
		args := `["` + strings.Repeat("x", 3000) + `"]`
		claims := map[string]*jobstore.Claim{}
		for i := range 50 {
			for _, kind := range []string{"kept", "lost"} {
				j := scanJob(fmt.Sprint(kind, i))
				j.Args = args
				claims[j.ID] = s.claim(j, jobstore.Run)
			}
		}
		storetest.Exec(t, db, "DELETE FROM magne_job WHERE id LIKE 'lost%'")
		var written sync.WaitGroup
		for id, c := range claims {
			written.Add(1)
			s.Finish(c, jobstore.Outcome{State: jobstore.Done, Result: []byte("7")}, func(ok bool) {
				defer written.Done()
				if !ok {
					t.Errorf("the outcome of %s is not written", id)
				}
			})
		}
		written.Wait()
		for id := range claims {
			r := s.get(id)
			want(t, id, fmt.Sprint(r.State, r.Queue, r.Task, string(r.Result), r.Args == args), fmt.Sprint(jobstore.Done, "work", "scan", "7", true))
		}
	}
	t.Run("SQLite", func(t *testing.T) { run(t, "sqlite:"+filepath.Join(t.TempDir(), "jobs.db")) })
	t.Run("PostgreSQL", func(t *testing.T) { run(t, testenv.StartPostgres(t).URL) })
}
