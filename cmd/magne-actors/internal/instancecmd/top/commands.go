package top

import (
	"context"
	"fmt"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/x/ansi"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/treeview"
	"github.com/magne-actors/magne-actors/supervisor"
)

// tick says that it is time for the next fetch.
type tick struct{}

// fetched is the message that carries the result of a fetch.
type fetched struct {
	began    time.Time
	snapshot Snapshot
	sample   *Sample
	err      error
}

// described is the message that carries the details pane's text for a node.
type described struct {
	id    string
	lines []string
}

// changed is the message that carries the outcome of an operator's command.
type changed struct {
	what string
	err  error
}

// next returns the command for the next request to the instance, or nil. Only one request runs at a
// time.
func (m *Model) next() tea.Cmd {
	switch {
	case m.asking:
		return nil
	case m.due:
		m.due = false
		m.asking = true
		return m.fetch()
	case m.details.open && m.details.stale && m.selected() != nil:
		m.details.stale = false
		m.asking = true
		return m.explain()
	}
	return nil
}

func (m *Model) fetch() tea.Cmd {
	ctx := m.ctx
	o := m.o
	prev := m.snapshot
	return func() tea.Msg {
		ctx, cancel := context.WithTimeout(ctx, o.Timeout)
		defer cancel()
		f := fetched{began: o.Now()}
		if f.snapshot, f.err = o.Fetch(ctx); f.err == nil {
			f.sample = Measure(prev, f.snapshot)
		}
		return f
	}
}

// explain returns the command that builds the details of the selected node: the output of why, then
// that of inspect. It runs outside the UI goroutine, because it can be slow in a large tree.
func (m *Model) explain() tea.Cmd {
	ctx := m.ctx
	o := m.o
	root := m.snapshot.Root
	node := m.selected().Node
	now := m.now
	width := m.width
	return func() tea.Msg {
		ctx, cancel := context.WithTimeout(ctx, o.Timeout)
		defer cancel()
		text := ansi.WrapWc(detailsOf(ctx, o, root, node, now), width, " ")
		return described{id: node.ID, lines: strings.Split(strings.TrimRight(text, "\n"), "\n")}
	}
}

func detailsOf(ctx context.Context, o Options, root, node *supervisor.Node, now time.Time) string {
	parts := treeview.Why(root, node.ID, now)
	if o.Inspect != nil {
		full, err := o.Inspect(ctx, node.ID)
		if err == nil {
			node = full
		} else {
			parts = append(parts, clean(err.Error()))
		}
	}
	parts = append(parts, "", treeview.Inspect(node, now, treeview.Options{Color: o.Color}))
	return narrow(strings.Join(parts, "\n"))
}

// describe stores the details of a node. They are shown while the cursor is on that node.
func (m *Model) describe(d described) {
	if m.details.id != d.id {
		m.details.offset = 0
	}
	m.details.id = d.id
	m.details.lines = d.lines
}

// change returns the tea.Cmd that sends a command to the instance in the background. It refuses while
// another order is in progress.
func (m *Model) change(what string, o control.Command) tea.Cmd {
	if m.acting {
		m.note = "not done: the change before this one goes on"
		return nil
	}
	m.acting = true
	m.note = what + " ..."
	ctx := m.ctx
	operator := m.o.Operator
	return func() tea.Msg {
		_, err := operator.Do(ctx, o)
		return changed{what, err}
	}
}

func (m *Model) changed(c changed) {
	m.acting = false
	m.due = true
	m.note = c.what + ": done"
	if c.err != nil {
		m.note = fmt.Sprintf("%s: not done: %v", c.what, c.err)
	}
}
