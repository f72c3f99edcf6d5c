package treeview

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Options says how to render. The zero value is plain text without limits of
// width.
type Options struct {
	Version string // shown in the header when not empty
	Color   bool   // ANSI colours on the health and the state
	// Width is how many columns the terminal has: the last column is cut to what is
	// left, but never below 20. Render also hides columns, unless Wide is set. 0 means no limit.
	Width int
	// Wide adds the optional columns to Render and PS.
	Wide bool
	// Untitled leaves out the titles of the columns.
	Untitled bool
	// Steady gives each column a fixed minimum width, so that a list that is printed in several
	// batches stays aligned.
	Steady bool
	// Queued, if set, is shared by the trees of one output, so that Render counts each queue once.
	Queued *control.QueuedCounter
}

const inFlightTitle = "IN-FLIGHT(high/low)"

func treeColumns() []column {
	return []column{
		{title: "ID"},
		{title: "KIND"},
		{title: "STATE", health: true},
		{title: "PID", figures: true},
		{title: "UP", figures: true},
		{title: "RESTARTS", figures: true},
		{title: "QUEUED", figures: true},
		{title: "RUNNING", figures: true},
		{title: inFlightTitle},
		{title: "SETTLED", figures: true},
		{title: "LAST-ERROR"},
	}
}

// Render returns the tree below root as text: a header line, the column titles,
// and one line for each node. It ends with a newline. now is what the UP
// column counts to.
func Render(root *supervisor.Node, now time.Time, o Options) string {
	var b strings.Builder
	b.WriteString(title(root, now, o))
	if root == nil {
		return b.String()
	}
	t := table{now: now, grid: grid{columns: treeColumns()}, more: moreColumns(root, o), queued: cmp.Or(o.Queued, new(control.QueuedCounter))}
	t.widen(t.more)
	t.add(root, "", "")
	t.writeFitted(&b, o)
	return b.String()
}

// title is the line above the table.
func title(root *supervisor.Node, now time.Time, o Options) string {
	parts := []string{strings.TrimSpace("magne-actors " + clean(o.Version))}
	if root != nil && root.PID != nil {
		parts = append(parts, "pid "+strconv.Itoa(*root.PID))
	}
	if root != nil && root.Since != nil {
		parts = append(parts, "up "+display.Age(now.Sub(*root.Since)))
	}
	parts = append(parts, headline(&control.Status{Health: control.TreeHealth(root), Warnings: control.Distinct(supervisor.Warnings(root))}, o))
	return strings.Join(parts, gap) + "\n"
}

type table struct {
	grid
	now    time.Time
	more   []extra
	queued *control.QueuedCounter
	// indents has, for each row, the tree prefix of further lines about its node.
	indents []string
}

// add appends rows for n and its descendants. first is the tree prefix of n's own row, and rest is
// the prefix of the rows below it.
func (t *table) add(n *supervisor.Node, first, rest string) {
	t.rows = append(t.rows, t.row(n, first))
	children := treequery.Children(n)
	if len(children) > 0 {
		t.indents = append(t.indents, rest+"|  ")
	} else {
		t.indents = append(t.indents, rest+"   ")
	}
	for i, c := range children {
		if i < len(children)-1 {
			t.add(c, rest+"|- ", rest+"|  ")
		} else {
			t.add(c, rest+"`- ", rest+"   ")
		}
	}
}

func (t *table) row(n *supervisor.Node, branch string) row {
	_, queued := t.queued.Node(n)
	r := row{
		health: control.StateHealth(n.State),
		cells: []string{
			branch + clean(n.ID), clean(n.Kind), state(n), display.Known(n.PID), display.Since(n.Since, t.now),
			display.Known(n.Restarts), queued, display.Known(n.Running), inFlight(n), display.Known(n.Settled),
			clean(lastError(n)),
		},
	}
	r.widen(t.more, n, t.now)
	return r
}

// state returns the STATE cell: the state, how often the high watermark was reached, the number of
// abandoned tasks, and the node's detail.
func state(n *supervisor.Node) string {
	s := StateWord(n.State)
	if n.Paused != nil && *n.Paused && n.State != treenode.Paused {
		s += " paused"
	}
	if n.Pauses != nil && *n.Pauses > 0 {
		s += fmt.Sprintf(" (high reached %dx)", *n.Pauses)
	}
	if n.Abandoned != nil && *n.Abandoned > 0 {
		s += fmt.Sprintf(" (%d abandoned)", *n.Abandoned)
	}
	if n.Detail != "" {
		s += " " + clean(n.Detail)
	}
	return s
}

// inFlight shows a router's deliveries against its watermarks, and a worker's against its mailbox.
func inFlight(n *supervisor.Node) string {
	if n.MailboxSize != nil {
		return "mailbox " + display.Known(n.MailboxFill) + "/" + display.Known(n.MailboxSize)
	}
	if n.High == nil && n.Low == nil {
		return display.Known(n.InFlight)
	}
	return display.Known(n.InFlight) + " (" + display.Known(n.High) + "/" + display.Known(n.Low) + ")"
}

// Paint colours text by health, if color is set: green, yellow, red.
func Paint(text string, h control.Health, color bool) string {
	if !color {
		return text
	}
	code := map[control.Health]string{control.Healthy: "32", control.Degraded: "33", control.Failed: "31"}[h]
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}
