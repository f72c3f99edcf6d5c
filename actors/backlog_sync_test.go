package actors

import (
	"database/sql"
	"log/slog"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/backlog"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// backlogWithoutDatabase returns an empty backlog that can only decide what to ask the store.
func backlogWithoutDatabase(t *testing.T, leaseTime time.Duration) *storedBacklog {
	t.Helper()
	s, err := jobstore.New(new(sql.DB), jobstore.Options{Lease: leaseTime})
	if err != nil {
		t.Fatal(err)
	}
	p := newPool(Pool{}.withDefaults(), slog.New(slog.DiscardHandler))
	p.records = &jobStore{Store: s}
	return &storedBacklog{limiter: new(limiter), router: &router{pool: p}, pool: p, index: backlog.NewIndex(), leases: leases{byTag: map[uint64]*lease{}}}
}

// An expired lease would let another instance take a job that this one still holds.
func TestLeasesAreRenewedThreeTimesBeforeTheyWouldExpire(t *testing.T) {
	const leaseTime = 30 * time.Second
	for _, draining := range []bool{false, true} {
		b := backlogWithoutDatabase(t, leaseTime)
		b.router.draining = draining
		now := time.Now()
		countRenewals := func() (n int) {
			for range leaseTime / time.Second {
				now = now.Add(time.Second)
				if b.nextQuestions(now).renew {
					n++
				}
			}
			return n
		}
		if got := countRenewals(); got != 0 {
			t.Errorf("draining %v: got %d renewals without a lease, want 0", draining, got)
		}
		b.leases.add(new(lease))
		if got := countRenewals(); got != 3 {
			t.Errorf("draining %v: got %d renewals, want 3", draining, got)
		}
	}
}

func TestADrainingPoolLooksForNoMoreStoredJobs(t *testing.T) {
	b := backlogWithoutDatabase(t, time.Minute)
	if !b.nextQuestions(time.Now()).search {
		t.Error("a new pool does not search the store for jobs")
	}
	b.router.draining = true
	if q := b.nextQuestions(time.Now()); !q.empty() {
		t.Errorf("got the questions %+v, want none", q)
	}
}
