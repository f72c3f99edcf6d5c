package jobstore_test

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
)

// `restart broker` stops the writer before the pools, so their claims are still waiting.
func TestOnlyAFailedWriteOfAClaimIsAnOutage(t *testing.T) {
	for name, writerStops := range map[string]bool{"the writer is stopped": true, "the database fails": false} {
		t.Run(name, func(t *testing.T) {
			source := filepath.Join(t.TempDir(), "jobs.db")
			r := &recorder{driver: storetest.Open(t, "sqlite:"+source).Driver(), source: source + "?_pragma=busy_timeout(10000)"}
			db := sql.OpenDB(r)
			t.Cleanup(func() { db.Close() })
			s := storetest.Must(jobstore.Open(t.Context(), db, jobstore.Options{}))(t)
			running, stop := context.WithCancel(t.Context())
			defer stop()
			r.failWith(func(text string) error {
				switch {
				case !strings.Contains(text, "INSERT INTO magne_job"):
					return nil
				case !writerStops:
					return errors.New("disk I/O error")
				case running.Err() != nil: // Run writes what is left
					return nil
				}
				stop()
				return context.Canceled
			})
			var writer sync.WaitGroup
			writer.Go(func() { _ = s.Run(running) })
			t.Cleanup(writer.Wait)

			claim, _, err := s.Claim(storetest.Context(t), jobstore.Job{ID: "1", Queue: "q", Task: "t", Attempt: 1})
			if (claim != nil) != writerStops || (err == nil) != writerStops {
				t.Errorf("got the claim %v and the error %v", claim, err)
			}
			if outage := s.Outage(); (outage == nil) != writerStops {
				t.Errorf("got the outage %v", outage)
			}
		})
	}
}
