package jobstore

import (
	"fmt"
	"math"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
)

// withTwoStores runs test in virtual time. The stores share a database.
func withTwoStores(t *testing.T, test func(holder, other claimStore)) {
	synctest.Test(t, func(t *testing.T) {
		db := storetest.Open(t, "sqlite:"+filepath.Join(t.TempDir(), "jobs.db"))
		start := func() claimStore {
			return claimStore{storetest.Start(t, db, jobstore.Options{Lease: time.Hour}), t, db}
		}
		test(start(), start())
	})
}

func (s claimStore) claimPipelined(id string) *jobstore.Claim {
	j := scanJob(id)
	s.NotePipelined(&j)
	return s.claim(j, jobstore.Run)
}

// stopRequests are the requests that must keep the job "a" from starting after their answer.
var stopRequests = map[string]func(claimStore){
	"cancel": func(s claimStore) { s.cancel("a") },
	"cancel all": func(s claimStore) {
		must(s.CancelAll(s.t.Context(), []string{"a", "b"}))(s.t)
	},
	"replace": func(s claimStore) { storetest.Replacement(s.t, s.Store, "a") },
}

func (s claimStore) timeOf(request func(claimStore)) time.Duration {
	began := time.Now()
	request(s)
	return time.Since(began)
}

func TestARequestWaitsForAPipelinedJob(t *testing.T) {
	const atWorker = 300 * time.Millisecond
	for name, request := range stopRequests {
		for _, byHolder := range []bool{true, false} {
			for _, starts := range []bool{true, false} {
				t.Run(fmt.Sprint(name, ", by the holder ", byHolder, ", the job starts ", starts), func(t *testing.T) {
					withTwoStores(t, func(holder, asked claimStore) {
						if byHolder {
							asked = holder
						}
						runtime := holder
						c := holder.claimPipelined("a")
						time.AfterFunc(atWorker, func() {
							if starts {
								runtime.NoteStarted(c)
							} else {
								runtime.Undo(c, nil)
							}
						})
						least := atWorker
						if starts && !byHolder { // the record does not show the start
							least = time.Second
						}
						if took := asked.timeOf(request); took < least || took > least+50*time.Millisecond {
							t.Errorf("got the answer after %v, want it after %v", took, least)
						}
					})
				})
			}
		}
	}
}

func TestHowLongARequestWaitsForTheClaimOfAnotherInstance(t *testing.T) {
	for name, c := range map[string]struct {
		change string
		want   time.Duration
	}{
		"its holder is frozen":                   {"started = started", time.Second},
		"the claim is a second old":              {"started = started - 1000", 0},
		"the database's clock has been set back": {"started = started + 3600000", time.Second},
		"an ordinary claim with a large id":      {fmt.Sprint("claim = ", math.MaxInt64/4*3), 0},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoStores(t, func(holder, other claimStore) {
				holder.claimPipelined("a")
				must(holder.db.ExecContext(holder.t.Context(), "UPDATE magne_job SET "+c.change))(holder.t)
				want(t, "the time until the answer", other.timeOf(stopRequests["cancel"]), c.want)
			})
		})
	}
}

func TestARequestPausesEarlyClaimsAndOnlyACancellationPausesPipelining(t *testing.T) {
	for name, request := range stopRequests {
		t.Run(name, func(t *testing.T) {
			withTwoStores(t, func(holder, _ claimStore) {
				runtime := holder
				holder.succeed(holder.claimPipelined("undisturbed"))
				want(t, "pipelining pauses without a request", runtime.PausesPipelining(), false)
				c := holder.claimPipelined("a")
				runtime.NoteStarted(c)
				request(holder)
				holder.succeed(c)
				want(t, "a job is claimed early", runtime.ClaimEarly(scanJob("during")) != nil, false)
				want(t, "pipelining pauses", runtime.PausesPipelining(), name != "replace")
				<-time.After(2 * time.Second)
				want(t, "a job is claimed early after 2 s", runtime.ClaimEarly(scanJob("after")) != nil, true)
				want(t, "pipelining pauses after 2 s", runtime.PausesPipelining(), false)
			})
		})
	}
}

func TestARequestForALongJobPausesNothing(t *testing.T) {
	for name, request := range stopRequests {
		t.Run(name, func(t *testing.T) {
			withTwoStores(t, func(holder, other claimStore) {
				runtime := holder
				c := holder.claimPipelined("a")
				runtime.NoteStarted(c)
				<-time.After(2 * time.Second)
				want(t, "the time until the answer", other.timeOf(request), 0)
				holder.succeed(c)
				want(t, "a job is claimed early", runtime.ClaimEarly(scanJob("next")) != nil, true)
				want(t, "pipelining pauses", runtime.PausesPipelining(), false)
			})
		})
	}
}
