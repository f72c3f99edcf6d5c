package web

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/server/health"
	"github.com/magne-actors/magne-actors/supervisor"
)

// partsAtOnce is how many rows of the tree are shown: a pool may have ten thousand workers.
const partsAtOnce = 50

// part is a row of a pool's tree: a node, with a task if it runs one. A worker with several tasks
// has a row for each.
type part struct {
	Node    *supervisor.Node
	Task    *control.Task
	Depth   int
	Last    bool // of its siblings
	Further bool // a task after the worker's first
}

// parts returns the rows that the request asks for.
func (p *Page) parts(w *control.PoolWork, r *http.Request) ([]part, pager) {
	tasks := p.tasksOf(w.Pool)
	t := tree{tasks: map[string][]*control.Task{}}
	for i := range tasks {
		t.tasks[tasks[i].Worker] = append(t.tasks[tasks[i].Worker], &tasks[i])
	}
	for _, id := range w.Nodes {
		if n := p.o.Source.Inspect(id); n != nil {
			t.add(n, 0, true)
		}
	}
	from, to, pages := pageOf(r, "from", len(t.rows), partsAtOnce)
	return t.rows[from:to], pages
}

type tree struct {
	tasks map[string][]*control.Task // by worker
	rows  []part
}

func (t *tree) add(n *supervisor.Node, depth int, last bool) {
	if len(t.tasks[n.ID]) == 0 {
		t.rows = append(t.rows, part{Node: n, Depth: depth, Last: last})
	}
	for i, task := range t.tasks[n.ID] {
		t.rows = append(t.rows, part{Node: n, Task: task, Depth: depth, Last: last, Further: i > 0})
	}
	for i, c := range t.ordered(n.Children) {
		t.add(c, depth+1, i == len(n.Children)-1)
	}
}

// ordered puts the workers first that somebody would look for, if not all are shown at once.
func (t *tree) ordered(nodes []*supervisor.Node) []*supervisor.Node {
	if len(nodes) < partsAtOnce {
		return nodes
	}
	var unwell, busy, rest []*supervisor.Node
	for _, n := range nodes {
		switch {
		case control.StateHealth(n.State) != control.Healthy:
			unwell = append(unwell, n)
		case len(t.tasks[n.ID]) > 0:
			busy = append(busy, n)
		default:
			rest = append(rest, n)
		}
	}
	return append(append(unwell, busy...), rest...)
}

// Key is the id of the question about its task.
func (p part) Key() string { return key(p.Node.ID, p.Task.ID, p.Task.Since.String()) }

// Since is when it began what it does, or nil.
func (p part) Since() *time.Time {
	if p.Task != nil {
		return &p.Task.Since
	}
	return p.Node.Since
}

// Progress is what the worker process has said of the task: "40% page 2 of 5".
func (p part) Progress() string {
	if text, ok := strings.CutPrefix(p.Node.Detail, "busy "+p.Task.Name+" "); ok && !p.Further {
		return text
	}
	return ""
}

// Memory is that of its process, or of all in the pool.
func (p part) Memory() int64 {
	if p.Depth > 0 {
		return p.Node.RSS
	}
	return memory(p.Node)
}

func memory(n *supervisor.Node) int64 {
	sum := n.RSS
	for _, c := range n.Children {
		sum += memory(c)
	}
	return sum
}

// Trouble is its state, if that is not healthy.
func (p part) Trouble() string {
	if control.StateHealth(p.Node.State) == control.Healthy {
		return ""
	}
	return sentence(cmp.Or(map[string]string{"backoff": "waiting to restart"}[p.Node.State], p.Node.State))
}

// Does is what a healthy node without a task does.
func (p part) Does() string {
	n := p.Node
	switch {
	case p.Depth == 0:
		return "The whole pool"
	case n.State == "suspended":
		return "Paused."
	case n.Kind == "router" && n.InFlight != nil && n.High != nil:
		return fmt.Sprintf("Takes tasks from the queue. It holds %s of at most %s.", health.Number(*n.InFlight), health.Number(*n.High))
	case n.Kind == "pool":
		return "Supervises " + health.Count(int64(len(n.Children)), "worker") + "."
	}
	return "Idle."
}
