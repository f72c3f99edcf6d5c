package control

import (
	"strconv"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task/codec"
)

// This file defines "queued" for all views: a job is queued if it is ready in the broker's queue, or if a pool has
// prefetched it and has no worker for it yet. The JSON fields named queued count only the prefetched jobs.

// Queued is the number of queued jobs that one row of a view shows.
type Queued struct {
	Jobs    int64
	Partial bool   // the length of the broker's queue is unknown, so Jobs lacks it
	Under   string // the earlier row that includes the broker's queue, if this one does not
}

// Cell returns the number for a table: "+4" adds to an earlier row, and "4+?" lacks the broker's queue.
func (q Queued) Cell() string { return q.marked(strconv.FormatInt(q.Jobs, 10)) }

// String is like Cell, with commas between the thousands.
func (q Queued) String() string { return q.marked(display.Number(q.Jobs)) }

func (q Queued) marked(number string) string {
	switch {
	case q.Under != "":
		return "+" + number
	case q.Partial && q.Jobs == 0:
		return "?"
	case q.Partial:
		return number + "+?"
	}
	return number
}

// QueuedCounter counts the queued jobs for the rows of one view. Several pools, replicas or instances may consume
// one queue, so only the first of their rows includes its length. The zero value is ready to use.
type QueuedCounter struct {
	rows map[string]string // by queue: the row that includes its length
	jobs map[string]int64  // by queue
}

func (c *QueuedCounter) add(row string, q supervisor.Queue) Queued {
	if codec.DramatiqForward(q.Name) != "" { // its jobs are delayed
		return Queued{}
	}
	if c.rows == nil {
		c.rows = map[string]string{}
		c.jobs = map[string]int64{}
	}
	n := Queued{Jobs: q.Prefetched, Under: c.rows[q.Name]}
	switch {
	case n.Under != "":
	case q.Messages == nil:
		n.Partial = true
	default:
		n.Jobs += int64(*q.Messages)
		c.rows[q.Name] = row
	}
	if q.Name != jobstore.Queue { // its messages are requests
		c.jobs[q.Name] += n.Jobs
	}
	return n
}

// Pool adds the row of a pool.
func (c *QueuedCounter) Pool(p *PoolWork) Queued {
	return c.add(p.Pool, supervisor.Queue{Name: p.Queue, Messages: p.Messages, Prefetched: p.Queued})
}

// Node adds the row of a node, and returns its number and its cell. A worker's row has the jobs that were handed
// to it in advance, which its router does not count.
func (c *QueuedCounter) Node(n *supervisor.Node) (jobs *int64, cell string) {
	if n.Kind != treenode.Router || n.Queue == nil {
		return n.Queued, display.Known(n.Queued)
	}
	q := c.add(n.ID, *n.Queue)
	return &q.Jobs, q.Cell()
}

// In returns the total of one queue.
func (c *QueuedCounter) In(queue string) Queued {
	jobs, consumed := c.jobs[queue]
	return Queued{Jobs: jobs, Partial: !consumed || c.rows[queue] == ""}
}

// Total returns the total of all queues.
func (c *QueuedCounter) Total() (total Queued) {
	for queue := range c.jobs {
		q := c.In(queue)
		total.Jobs += q.Jobs
		total.Partial = total.Partial || q.Partial
	}
	return total
}
