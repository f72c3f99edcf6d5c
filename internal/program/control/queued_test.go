package control

import (
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobstore"
)

func TestQueuedJobsAreCountedOnce(t *testing.T) {
	var c QueuedCounter
	for _, step := range []struct {
		pool       PoolWork
		row, total string
	}{
		{PoolWork{Pool: "a", Queue: "mail", Messages: new(1000), Queued: 1}, "1,001", "1,001"},
		{PoolWork{Pool: "b", Queue: "mail", Messages: new(1000), Queued: 2}, "+2", "1,003"},
		{PoolWork{Pool: "delays", Queue: "video.DQ", Messages: new(500)}, "0", "1,003"},
		{PoolWork{Pool: "requests", Queue: jobstore.Queue, Messages: new(500)}, "500", "1,003"},
		{PoolWork{Pool: "c", Queue: "video"}, "?", "1,003+?"},
		{PoolWork{Pool: "d", Queue: "video", Queued: 4}, "4+?", "1,007+?"},
		{PoolWork{Pool: "e", Queue: "video", Messages: new(40)}, "40", "1,047"},
	} {
		if row := c.Pool(&step.pool).String(); row != step.row || c.Total().String() != step.total {
			t.Errorf("%s: got %s of %s, want %s of %s", step.pool.Pool, row, c.Total(), step.row, step.total)
		}
	}
	for queue, want := range map[string]string{"video": "44", "elsewhere": "?"} {
		if got := c.In(queue).String(); got != want {
			t.Errorf("queue %s: got %s, want %s", queue, got, want)
		}
	}
}
