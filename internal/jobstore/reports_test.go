package jobstore

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// A retry is published before the failure of its attempt is recorded, so a command can find the message first.
func TestReschedulingARetryWaitsForItsRecord(t *testing.T) {
	for name, lag := range map[string]time.Duration{
		"usual lag":     10 * time.Millisecond,
		"busy database": 1210 * time.Millisecond,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := storeWithRunningJob(t, "a")
				recordFailure := time.AfterFunc(lag, func() {
					if _, err := s.db.ExecContext(t.Context(), "UPDATE magne_job SET state = 'waiting', version = version + 1"); err != nil {
						t.Error(err)
					}
				})
				defer recordFailure.Stop()

				retry := jobrecord.Message{ID: "a", Queue: "q", Task: "t", Digest: ownDigest, Attempt: 2}
				retry.Retry = true
				began := time.Now()
				due := began.Add(24 * time.Hour)
				if err := s.Rescheduled(t.Context(), []jobrecord.Message{retry}, due); err != nil {
					t.Fatal(err)
				}
				if waited := time.Since(began); waited >= slowRecordLag {
					t.Errorf("got a wait of %v, want less than the limit of %v", waited, slowRecordLag)
				}
				got, err := s.Get(t.Context(), "a")
				if err != nil {
					t.Fatal(err)
				}
				if got.State != Waiting || !got.Due.Equal(due) {
					t.Errorf("got %s until %v, want waiting until %v", got.State, got.Due, due)
				}
			})
		})
	}
}

// storeWithRunningJob returns a store in which the first attempt of a job has a lease of an hour.
func storeWithRunningJob(t *testing.T, id string) *Store {
	t.Helper()
	db, err := database.Open("sqlite:"+filepath.Join(t.TempDir(), "jobs.db"), database.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	s, err := Open(t.Context(), db, Options{})
	if err != nil {
		t.Fatal(err)
	}
	const insert = `INSERT INTO magne_job (id, state, version, claim, queue, task, attempt, digest, started, updated, until)
VALUES (?, 'running', 1, 1, 'q', 't', 1, ?, ?, ?, ?)`
	now := time.Now()
	if _, err := db.ExecContext(t.Context(), insert, id, ownDigest, now.UnixMilli(), now.UnixMilli(), now.Add(time.Hour).UnixMilli()); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestOnlyTheUnrecordedFailureOfARetryStopsACommand(t *testing.T) {
	retry := jobrecord.Message{ID: "a", Queue: "q", Task: "t", Digest: ownDigest, Attempt: 2, Origin: jobrecord.Origin{Retry: true}}
	for name, c := range map[string]struct {
		record *row
		fails  bool
	}{
		"not recorded":          {recordIn(Running), true},
		"recorded":              {recordIn(Waiting), false},
		"the lease has expired": {recordIn(Running, func(r *row) { r.leased = false }), false},
		"a replacement runs":    {recordIn(Running, ofTheReplacement), false},
		"another job runs":      {recordIn(Running, func(r *row) { r.digest = otherDigest }), false},
	} {
		err := new(Store).requireRecordedFailures(snapshot{"a": {c.record}}, []jobrecord.Message{retry})
		if c.fails != (err != nil) {
			t.Errorf("%s: got %v, want an error: %v", name, err, c.fails)
		}
	}
}

func TestALateReportLeavesTheDueTimeOfALaterSnooze(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := storeWithRunningJob(t, "a")
		now := time.Now()
		snoozedUntil := now.Add(time.Hour)
		if _, err := s.db.ExecContext(t.Context(), "UPDATE magne_job SET state = 'waiting', started = ?, until = ?", now.UnixMilli(), snoozedUntil.UnixMilli()); err != nil {
			t.Fatal(err)
		}
		retry := jobrecord.Message{ID: "a", Queue: "q", Task: "t", Digest: ownDigest, Attempt: 2}
		retry.Retry = true
		if err := s.Rescheduled(t.Context(), []jobrecord.Message{retry}, now.Add(-time.Second)); err != nil {
			t.Fatal(err)
		}
		if got, err := s.Get(t.Context(), "a"); err != nil || !got.Due.Equal(snoozedUntil) {
			t.Errorf("got the due time %v and the error %v, want %v", got.Due, err, snoozedUntil)
		}
	})
}
