package storetest

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// Goroutines: testManyWaiters waits for its calls of Wait, which end with their context at the latest.
// A panic ends the test binary.

func testManyWaiters(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	other := Must(jobstore.Open(t.Context(), db, jobstore.Options{}))(t)
	ctx := Context(t)
	var all sync.WaitGroup
	for i := range 2000 {
		all.Go(func() {
			if r, err := []*jobstore.Store{s, other}[i%2].Wait(ctx, fmt.Sprint(i%25)); err != nil || string(r.Result) != fmt.Sprint(i%25) {
				t.Errorf("job %d: got %+v, %v, want its result", i%25, r, err)
			}
		})
	}
	for i := range 25 {
		Finish(s, Claim(t, s, jobstore.Job{ID: fmt.Sprint(i)}, jobstore.Run), jobstore.Outcome{State: jobstore.Done, Result: fmt.Append(nil, i)})
	}
	all.Wait()
	ended, cancel := context.WithCancel(ctx)
	cancel()
	Want(t, "the state after the context has ended", Must(s.Wait(ended, "none"))(t).State, jobstore.Unknown)
}
