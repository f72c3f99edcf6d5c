package web

import (
	"context"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/store"
)

// A queued or delayed job may also have a record in the state waiting. This file makes the Jobs view count it once.

// queueCounts are the counts of the Jobs view that need no records.
type queueCounts struct {
	Queued, Delayed string // empty if the filters cannot be applied to the count

	queued  control.QueuedCounter
	delayed int64
}

func queueCountsOf(f *frame, filter store.Filter) (c queueCounts) {
	if filter != (store.Filter{State: filter.State, Queue: filter.Queue, After: filter.After}) {
		return c
	}
	for i := range f.Pools {
		c.queued.Pool(&f.Pools[i])
	}
	if filter.Queue != "" { // all queues share the delay queues
		c.Queued = c.queued.In(filter.Queue).String()
		return c
	}
	c.Queued = c.queued.Total().String()
	c.Delayed = "?"
	if f.queues != nil {
		c.delayed = f.Delayed
		c.Delayed = display.Number(f.Delayed)
	}
	return c
}

// otherWaiting returns how many of the waiting records c does not count, or "" if that is unknown.
func (p *Page) otherWaiting(ctx context.Context, c *queueCounts, queue string, records int) string {
	capped := records >= store.MaxCount
	if records == 0 || c.Queued == "" {
		return countText(records, capped)
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	byQueue, err := p.o.SplitWaiting(ctx, queue)
	if err != nil {
		return "" // the list is useful without the count
	}
	return countText(int(c.uncounted(byQueue)), capped)
}

// uncounted returns how many of the records belong to jobs that c does not count. Some of those may be queued or
// delayed, such as the jobs that another instance has prefetched.
func (c *queueCounts) uncounted(byQueue map[string]durable.WaitingRecords) int64 {
	var rest, delayed int64
	for queue, w := range byQueue {
		rest += w.All - min(w.Queued, c.queued.In(queue).Jobs)
		delayed += w.Delayed
	}
	return rest - min(delayed, c.delayed)
}
