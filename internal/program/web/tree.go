package web

import (
	"cmp"
	"fmt"
	"net/http"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// treeRowsPerPage limits the rows shown of a pool's tree, because a pool may have ten thousand
// workers.
const treeRowsPerPage = 50

// treeRow is a row of a pool's supervision tree: a node, and its running task if it has one. A worker
// that runs several tasks has a row for each.
type treeRow struct {
	Node    *supervisor.Node
	Task    *control.Task
	Depth   int
	Last    bool // the node is the last child of its parent
	Further bool // the row shows the worker's second or a later task
}

// treeRows returns the requested page of the pool's tree.
func (p *Page) treeRows(w *control.PoolWork, r *http.Request) ([]treeRow, pager) {
	tasks := p.tasksOf(w.Pool)
	t := tree{tasks: map[string][]*control.Task{}}
	for i := range tasks {
		t.tasks[tasks[i].Worker] = append(t.tasks[tasks[i].Worker], &tasks[i])
	}
	for _, id := range w.Nodes {
		if n, _ := p.o.Source.Inspect(id); n != nil {
			t.add(n, 0, true)
		}
	}
	from, to, pages := pageOf(r, "from", len(t.rows), treeRowsPerPage)
	return t.rows[from:to], pages
}

type tree struct {
	tasks map[string][]*control.Task // by worker
	rows  []treeRow
}

func (t *tree) add(n *supervisor.Node, depth int, last bool) {
	if len(t.tasks[n.ID]) == 0 {
		t.rows = append(t.rows, treeRow{Node: n, Depth: depth, Last: last})
	}
	for i, task := range t.tasks[n.ID] {
		t.rows = append(t.rows, treeRow{Node: n, Task: task, Depth: depth, Last: last, Further: i > 0})
	}
	for i, c := range t.ordered(n.Children) {
		t.add(c, depth+1, i == len(n.Children)-1)
	}
}

// ordered puts unhealthy and then busy workers first, if the nodes do not fit on one page.
func (t *tree) ordered(nodes []*supervisor.Node) []*supervisor.Node {
	if len(nodes) < treeRowsPerPage {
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

// Key returns the HTML id of the confirmation form for the row's task.
func (p treeRow) Key() string { return key(p.Node.ID, p.Task.ID, p.Task.Since.String()) }

// Since returns when the task started or the node entered its state, or nil if that is unknown.
func (p treeRow) Since() *time.Time {
	if p.Task != nil {
		return &p.Task.Since
	}
	return p.Node.Since
}

// Progress returns the progress that the worker process has reported for the task, such as "40% page
// 2 of 5".
func (p treeRow) Progress() string {
	if p.Node.TaskName == p.Task.Name && !p.Further {
		return p.Node.Progress
	}
	return ""
}

// Memory returns the resident memory of the node's process. For the top row, it is the total of the
// pool.
func (p treeRow) Memory() int64 {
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

// Trouble describes the node's state if it is unhealthy, and returns "" otherwise.
func (p treeRow) Trouble() string {
	if control.StateHealth(p.Node.State) == control.Healthy {
		return ""
	}
	return sentence(cmp.Or(map[string]string{"backoff": "waiting to restart"}[p.Node.State], p.Node.State))
}

// Does describes the activity of a healthy node that runs no task.
func (p treeRow) Does() string {
	n := p.Node
	switch {
	case p.Depth == 0:
		return "The whole pool"
	case n.State == treenode.Suspended:
		return "Paused."
	case n.Kind == treenode.Router && n.InFlight != nil && n.High != nil:
		return fmt.Sprintf("Takes jobs from the queue. It holds %s of at most %s.", display.Number(*n.InFlight), display.Number(*n.High))
	case n.Kind == treenode.Pool:
		return "Supervises " + display.Quantity(len(n.Children), "worker") + "."
	}
	return "Idle."
}
