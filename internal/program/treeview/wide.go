package treeview

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/supervisor"
)

// extra is a column that is shown only with Options.Wide.
type extra struct {
	column
	cell func(n *supervisor.Node, now time.Time) string
}

// moreColumns returns the additional columns of a wide table: actor statistics, and process
// statistics if the tree has worker processes.
func moreColumns(root *supervisor.Node, o Options) []extra {
	if !o.Wide {
		return nil
	}
	figures := func(title string, cell func(*supervisor.Node, time.Time) string) extra {
		return extra{column{title: title, figures: true}, cell}
	}
	all := []extra{
		figures("MAILBOX", func(n *supervisor.Node, _ time.Time) string { return display.Known(n.Mailbox) }),
		figures("HANDLED", func(n *supervisor.Node, _ time.Time) string { return display.Known(n.Handled) }),
		figures("BUSY", func(n *supervisor.Node, now time.Time) string { return display.Since(n.BusySince, now) }),
		figures("FAILURES", func(n *supervisor.Node, _ time.Time) string { return display.Known(n.Failures) }),
		{column{title: "WINDOW"}, func(n *supervisor.Node, _ time.Time) string { return window(n.Window) }},
	}
	if slices.ContainsFunc(treequery.Flat(root), func(n *supervisor.Node) bool { return n.Consumer != nil }) {
		all = append(all, extra{column{title: "CONSUMER"}, consumption})
	}
	processes := slices.ContainsFunc(treequery.Flat(root), hasProcesses)
	if processes {
		all = append(all, figures("GENERATION", func(n *supervisor.Node, _ time.Time) string {
			return orNone(n.Generation, strconv.FormatInt(n.Generation, 10))
		}))
	}
	if processes || slices.ContainsFunc(treequery.Flat(root), func(n *supervisor.Node) bool { return n.RSS > 0 }) {
		all = append(all,
			figures("CPU%", func(n *supervisor.Node, _ time.Time) string {
				return orNone(n.RSS, strconv.FormatFloat(n.CPU, 'f', 1, 64))
			}),
			figures("RSS", func(n *supervisor.Node, _ time.Time) string { return orNone(n.RSS, display.ShortBytes(n.RSS)) }))
	}
	if !processes {
		return all
	}
	return append(all,
		figures("DONE/FAILED", func(n *supervisor.Node, _ time.Time) string { return doneFailed(n) }),
		extra{column{title: "TASK"}, runs},
		extra{column{title: "LAST-EXIT"}, func(n *supervisor.Node, _ time.Time) string { return cmp.Or(clean(n.LastExit), "-") }},
	)
}

// widen inserts the extra columns before the last column.
func (g *grid) widen(more []extra) {
	for _, e := range more {
		g.columns = slices.Insert(g.columns, len(g.columns)-1, e.column)
	}
}

// widen inserts the extra cells before the last cell.
func (r *row) widen(more []extra, n *supervisor.Node, now time.Time) {
	for _, e := range more {
		r.cells = slices.Insert(r.cells, len(r.cells)-1, e.cell(n, now))
	}
}

// hasProcesses reports whether the node is a slot that runs worker processes.
func hasProcesses(n *supervisor.Node) bool { return n.Generation > 0 || n.TasksDone != nil }

// window formats a supervisor's recent restarts, its restart limit and the period, such as "2/5 1m".
func window(w *supervisor.Window) string {
	if w == nil {
		return "-"
	}
	return fmt.Sprintf("%d/%d %s", w.Restarts, w.Intensity, display.Age(w.Period))
}

// runs returns the task that a process is running and for how long.
func runs(n *supervisor.Node, now time.Time) string {
	switch {
	case n.Task == "":
		return "-"
	case n.TaskSince == nil:
		return clean(n.Task)
	}
	return clean(n.Task) + " " + display.Age(now.Sub(*n.TaskSince))
}

func doneFailed(n *supervisor.Node) string {
	if n.TasksDone == nil && n.TasksFailed == nil {
		return "-"
	}
	return fmt.Sprintf("%d/%d", value(n.TasksDone), value(n.TasksFailed))
}

func orNone(n int64, text string) string {
	if n == 0 {
		return "-"
	}
	return text
}
