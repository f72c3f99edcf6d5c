package treeview

import (
	"path"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// PS renders the tree below root as a flat table, one line per node in tree order, under the same
// header as Render. BUSY is how long the actor has been handling its current message. UP is the time
// since the last state change.
func PS(root *supervisor.Node, now time.Time, o Options) string {
	var b strings.Builder
	b.WriteString(title(root, now, o))
	if root == nil {
		return b.String()
	}
	g := grid{columns: []column{
		{title: "ID"},
		{title: "KIND"},
		{title: "STATE", health: true},
		{title: "PID", figures: true},
		{title: "UP", figures: true},
		{title: "QUEUED", figures: true},
		{title: "RUNNING", figures: true},
		{title: "BUSY", figures: true},
		{title: "RESTARTS", figures: true},
		{title: "LAST-ERROR"},
	}}
	more := moreColumns(root, o)
	more = slices.DeleteFunc(more, func(e extra) bool { return e.title == "BUSY" }) // ps always has a BUSY column
	g.widen(more)
	var counter control.QueuedCounter
	for _, n := range Flat(root) {
		_, queued := counter.Node(n)
		r := row{health: control.StateHealth(n.State), cells: []string{
			clean(n.ID), clean(n.Kind), StateWord(n.State), display.Known(n.PID), display.Since(n.Since, now), queued, display.Known(n.Running),
			display.Since(n.BusySince, now), display.Known(n.Restarts), clean(lastError(n)),
		}}
		r.widen(more, n, now)
		g.rows = append(g.rows, r)
	}
	t := table{grid: g, indents: slices.Repeat([]string{" "}, len(g.rows))}
	t.writeFitted(&b, o)
	return b.String()
}

// Flat returns root and its descendants in display order.
func Flat(root *supervisor.Node) []*supervisor.Node {
	if root == nil {
		return nil
	}
	all := []*supervisor.Node{root}
	for _, c := range Children(root) {
		all = append(all, Flat(c)...)
	}
	return all
}

// Slots returns the own and shared processes of a pool in all replicas. It returns nil if there is no
// such process pool.
func Slots(root *supervisor.Node, pool string) (slots []*supervisor.Node) {
	for _, p := range Flat(root) {
		if base, _ := control.CutReplica(p.ID); p.Kind != treenode.Pool || p.ID != "pool:"+pool && base != "pool:"+pool {
			continue
		}
		for _, n := range Flat(p) {
			if n.Kind == treenode.Slot {
				slots = append(slots, n)
			} else if group := sharedBy(root, n); group != nil && !slices.ContainsFunc(group.Children, func(c *supervisor.Node) bool { return slices.Contains(slots, c) }) {
				slots = append(slots, group.Children...)
			}
		}
	}
	return slots
}

// InOrderOfReplacement moves the workers that stop first and are not up to the front. If the program still does not
// start, that shows before a running worker is stopped.
func InOrderOfReplacement(workers []*supervisor.Node) []*supervisor.Node {
	var down, others []*supervisor.Node
	for _, n := range workers {
		if n.StopsFirst && n.State != treenode.Up {
			down = append(down, n)
		} else {
			others = append(others, n)
		}
	}
	return append(down, others...)
}

// SharingWith returns the other pools that use the shared processes of a pool.
func SharingWith(root *supervisor.Node, pool string) (others []string) {
	groups := map[string]string{}
	for _, n := range Flat(root) {
		if n.Shares != "" {
			base, _ := control.CutReplica(n.ID)
			groups[path.Dir(base)] = n.Shares
		}
	}
	for name, group := range groups {
		if name != pool && group == groups[pool] {
			others = append(others, name)
		}
	}
	slices.Sort(others)
	return others
}

// sharedBy returns the supervisor of the shared processes that a worker uses, or nil.
func sharedBy(root, worker *supervisor.Node) *supervisor.Node {
	if worker.Shares == "" {
		return nil
	}
	base, _ := control.CutReplica(worker.ID)
	return Find(root, worker.Shares+strings.TrimPrefix(worker.ID, base))
}

// FindAll returns the node with that id. If the instance has several replicas and the id names none
// of them, it returns the matching node of each replica. The result is empty if nothing matches.
func FindAll(root *supervisor.Node, id string) []*supervisor.Node {
	if n := Find(root, id); n != nil {
		return []*supervisor.Node{n}
	}
	return slices.DeleteFunc(Flat(root), func(n *supervisor.Node) bool {
		base, copied := control.CutReplica(n.ID)
		return copied == 0 || base != id
	})
}

// Find returns the node with that id in the tree below root, or nil.
func Find(root *supervisor.Node, id string) *supervisor.Node {
	for _, n := range Flat(root) {
		if n.ID == id {
			return n
		}
	}
	return nil
}
