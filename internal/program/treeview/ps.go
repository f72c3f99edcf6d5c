package treeview

import (
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/treequery"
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
	for _, n := range treequery.Flat(root) {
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
