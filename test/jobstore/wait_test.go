package jobstore

import (
	"context"
	"database/sql"
	"encoding/json"
	"sync"
	"sync/atomic"
	"testing"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/task"
)

type countingCaller struct {
	*magne.Runtime
	calls atomic.Int64
}

func (c *countingCaller) Call(ctx context.Context, queue string, m *task.Message, opts ...publisher.TaskOption) (json.RawMessage, error) {
	c.calls.Add(1)
	return c.Runtime.Call(ctx, queue, m, opts...)
}

// testManyWaitRequests checks that an instance holds all requests, instead of having most of them repeated.
func testManyWaitRequests(t *testing.T, db *sql.DB) {
	const waits = 1000
	work, ctx := magne.Func[int, int]{Name: "work"}, storetest.Context(t)
	m := start(t, "", db, work.Do(func(_ context.Context, n int) (int, error) { return n, nil }))
	var all sync.WaitGroup
	defer all.Wait()
	for range waits {
		all.Go(func() {
			if n, err := work.Wait(ctx, m, "a"); n != 17 {
				t.Errorf("got %d, %v, want 17", n, err)
			}
		})
	}
	testenv.Eventually(t, "all requests are waiting", func() (bool, any) {
		s := m.System().Stats()[1]
		return s.Pool == jobstore.Queue && s.Running == waits, s.Running
	})
	want(t, "state", must(magne.Status(ctx, m, "a"))(t).State, jobstore.Unknown)
	must(work.Send(ctx, m, 17, magne.ID("a")))(t)
}
