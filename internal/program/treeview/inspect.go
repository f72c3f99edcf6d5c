package treeview

import (
	"fmt"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Inspect returns everything about one node: a line for each field that it has,
// the stack of the panic in its last error, and one line for each child.
func Inspect(n *supervisor.Node, now time.Time, o Options) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	field := func(name, text string) {
		if text != "" && text != "-" {
			fmt.Fprintf(w, "%s\t%s\n", name, text)
		}
	}
	field("id", clean(n.ID))
	field("kind", clean(n.Kind))
	field("state", Paint(StateWord(n.State), control.StateHealth(n.State), o.Color))
	field("detail", clean(n.Detail))
	field("pid", display.Known(n.PID))
	field("since", moment(n.Since, now))
	figures(n, field)
	process(n, now, field)
	field("busy since", moment(n.BusySince, now))
	field("backoff until", moment(n.Until, now))
	if n.Window != nil {
		field("window", fmt.Sprintf("%d of %d restarts within %s", n.Window.Restarts, n.Window.Intensity, display.Age(n.Window.Period)))
	}
	field("last error", clean(n.LastError))
	for _, x := range n.Warnings {
		field("warning", clean(x.Cause+" "+x.Remedy))
	}
	quarantineFields(n.Quarantine, now, field)
	spoolFields(n.Spool, now, field)
	_ = w.Flush() // into memory
	if n.Stack != "" {
		b.WriteString("\nstack of the last panic\n")
		for line := range strings.Lines(n.Stack) {
			indent := strings.Repeat("  ", 1+min(1, strings.Count(line, "\t")))
			b.WriteString(indent + clean(line) + "\n")
		}
	}
	consumer(&b, n.Consumer, now)
	exits(&b, n.Exits)
	policies(&b, n.Policies, o)
	if len(n.Children) > 0 {
		b.WriteString("\n")
		g := grid{columns: []column{{title: "CHILD"}, {title: "KIND"}, {title: "STATE", health: true}, {title: "RESTARTS", figures: true}, {title: "LAST-ERROR"}}}
		for _, c := range n.Children {
			g.rows = append(g.rows, row{health: control.StateHealth(c.State), cells: []string{
				clean(c.ID), clean(c.Kind), StateWord(c.State), display.Known(c.Restarts), clean(c.LastError),
			}})
		}
		g.write(&b, o)
	}
	return b.String()
}

// policies writes the effective policies of a pool's tasks.
func policies(b *strings.Builder, all []supervisor.Setting, o Options) {
	if len(all) == 0 {
		return
	}
	b.WriteString("\n")
	g := grid{columns: []column{{title: "TASK"}, {title: "POLICY"}, {title: "FROM"}, {title: "VALUE"}}}
	for _, s := range all {
		g.rows = append(g.rows, row{cells: []string{clean(s.Task), clean(s.Key), clean(s.From), clean(s.Value)}})
	}
	g.write(b, o)
}

// figures calls field for each counter that the node has.
func figures(n *supervisor.Node, field func(name, text string)) {
	_, queued := new(control.QueuedCounter).Node(n)
	field("queued", queued)
	for _, f := range []struct {
		name  string
		value *int64
	}{
		{"running", n.Running},
		{"mailbox fill", n.MailboxFill},
		{"mailbox size", n.MailboxSize},
		{"in flight", n.InFlight},
		{"peak", n.Peak},
		{"high", n.High},
		{"low", n.Low},
	} {
		field(f.name, display.Known(f.value))
	}
	for _, name := range control.Backlog(n.Backlog).Limits() {
		field("backlog", fmt.Sprintf("%d for %s", n.Backlog[name], clean(control.LimitText(name))))
	}
	if n.Dead != nil {
		field("dead letters", display.Known(n.Dead))
	}
	if n.Paused != nil {
		field("paused", strconv.FormatBool(*n.Paused))
	}
	for _, f := range []struct {
		name  string
		value *int64
	}{
		{"pauses", n.Pauses},
		{"settled", n.Settled},
		{"abandoned", n.Abandoned},
		{"mailbox", n.Mailbox},
		{"handled", n.Handled},
		{"failures", n.Failures},
		{"restarts", n.Restarts},
	} {
		field(f.name, display.Known(f.value))
	}
}

// quarantineFields adds the quarantine state of a router or slot. A suspect is a task that was
// running when its worker died.
func quarantineFields(q *supervisor.Quarantine, now time.Time, field func(name, text string)) {
	switch {
	case q == nil:
	case q.Group > 0:
		field("quarantine", fmt.Sprintf("has been running a group of up to %d suspects for %s", q.Group, display.Since(q.Since, now)))
	case q.Lost > 0:
		field("quarantine", fmt.Sprintf("has been running a suspect alone for %s: %s died while running it", display.Since(q.Since, now), display.CountPhrase(q.Lost, "worker has", "workers have")))
	case q.Kept:
		field("quarantine", "reserved for a suspect; finishing its current jobs")
	default:
		field("quarantine", fmt.Sprintf("%d suspects run alone, %d wait", q.Running, q.Waiting))
	}
}

// spoolFields adds the state of the spool, the messages that wait on disk for the broker.
func spoolFields(s *supervisor.Spool, now time.Time, field func(name, text string)) {
	if s == nil {
		return
	}
	text := fmt.Sprintf("%d messages, %d of %d bytes", s.Messages, s.Bytes, s.MaxBytes)
	if s.Retrying > 0 {
		text += fmt.Sprintf(", %d refused so far", s.Retrying)
	}
	field("spool", text)
	field("spool oldest", moment(s.Oldest, now))
	field("spool error", clean(s.LastError))
}

// moment formats a timestamp together with its distance from now.
func moment(t *time.Time, now time.Time) string {
	switch {
	case t == nil:
		return ""
	case t.After(now):
		return t.UTC().Format(time.RFC3339) + ", in " + display.Age(t.Sub(now))
	}
	return t.UTC().Format(time.RFC3339) + ", " + display.Age(now.Sub(*t)) + " ago"
}
