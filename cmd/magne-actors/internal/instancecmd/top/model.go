package top

import (
	"context"
	"slices"
	"strconv"
	"time"

	tea "charm.land/bubbletea/v2"

	"github.com/magne-actors/magne-actors/internal/program/treeview"
)

// Model is the state of the screen: a tea.Model. Only one goroutine may use it.
type Model struct {
	ctx  context.Context // parent context of all commands
	o    Options
	keys []key
	wait func(d time.Duration) tea.Cmd // returns the command that sends the next tick

	now           time.Time // when the current message is handled
	width, height int       // window size; 0 until it is known

	snapshot Snapshot // the newest snapshot
	sample   *Sample  // computed from snapshot; nil before the first
	failure  error    // error of the last fetch
	failing  time.Time

	asking bool // a fetch or a request for details is in progress
	due    bool // a fetch is due once that request has finished

	orders []order
	arrangement
	rows    []row
	idWidth int    // width of the widest id, including its tree prefix
	cursor  int    // index of rows; 0 when there are none
	id      string // id of the node under the cursor
	offset  int    // index of the first row in the window

	details details
	help    bool
	prompt  *prompt // the open prompt, which receives the key presses
	acting  bool    // a command is in progress
	note    string  // outcome of the last order, shown until a key is pressed
}

// details is the pane below the list.
type details struct {
	open   bool
	id     string   // the node that lines describe
	lines  []string // wrapped and safe to print
	stale  bool     // lines must be rebuilt
	offset int
}

// New returns a Model without a snapshot. Cancelling ctx cancels the Model's commands.
func New(ctx context.Context, o Options) *Model {
	o = o.withDefaults()
	m := &Model{ctx: ctx, o: o, keys: keys(o), wait: wait, now: o.Now(), orders: orders()} //nolint:contextcheck // the keys are given the Model, and it has ctx
	m.order = m.orders[0]
	m.folded = map[string]bool{}
	return m
}

// Init implements tea.Model: it asks for the first snapshot.
func (m *Model) Init() tea.Cmd {
	m.due = true
	return m.next()
}

// Update implements tea.Model. It does not block.
func (m *Model) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	m.now = m.o.Now()
	var cmd tea.Cmd
	switch msg := msg.(type) {
	case tea.WindowSizeMsg:
		m.width = msg.Width
		m.height = msg.Height
		m.details.stale = true // the details must be wrapped to the new width
	case tea.KeyPressMsg:
		cmd = m.press(msg)
	case tea.PasteMsg:
		if m.prompt != nil {
			cmd = m.prompt.typed(m, msg.Content)
		}
	case tick:
		m.due = true
	case fetched:
		cmd = m.took(msg)
	case described:
		m.asking = false
		m.describe(msg)
	case changed:
		m.changed(msg)
	}
	m.scroll()
	return m, tea.Batch(cmd, m.next())
}

func wait(d time.Duration) tea.Cmd {
	return tea.Tick(d, func(time.Time) tea.Msg { return tick{} })
}

// took applies the result of a fetch and schedules the next one.
func (m *Model) took(f fetched) tea.Cmd {
	m.asking = false
	again := m.wait(max(m.o.Interval-m.now.Sub(f.began), 0))
	if f.err != nil {
		if m.failure == nil {
			m.failing = m.now
		}
		m.failure = f.err
		return again
	}
	m.failure = nil
	m.snapshot = f.snapshot
	m.sample = f.sample
	m.details.stale = true
	m.arrange()
	return again
}

// arrange rebuilds the rows and keeps the cursor on its node.
func (m *Model) arrange() {
	m.rows = nil
	if m.sample != nil {
		m.rows = m.arrangement.arrange(m.sample.Nodes)
	}
	m.idWidth = 0
	for _, r := range m.rows {
		m.idWidth = max(m.idWidth, treeview.Width(m.label(r)))
	}
	m.move(m.find())
}

// find returns the row of the node that the cursor was on, or of its nearest visible ancestor. In a
// sorted list, a cursor on the first row stays on the first row.
func (m *Model) find() int {
	if m.sample == nil || m.cursor == 0 && m.order.compare != nil {
		return 0
	}
	nodes := m.sample.Nodes
	for i := slices.IndexFunc(nodes, func(l Line) bool { return l.ID == m.id }); i >= 0; i = nodes[i].parent {
		if at := slices.IndexFunc(m.rows, func(r row) bool { return r.line == i }); at >= 0 {
			return at
		}
	}
	return m.cursor
}

// move puts the cursor on a row. While the list is empty, the previously selected node is remembered.
func (m *Model) move(to int) {
	m.cursor = max(min(to, len(m.rows)-1), 0)
	if l := m.selected(); l != nil {
		m.id = l.ID
	}
	if m.details.id != m.id {
		m.details.stale = true
	}
}

// label is the first cell of a row.
func (m *Model) label(r row) string {
	label := r.branch + clean(m.sample.Nodes[r.line].ID)
	if r.hidden > 0 {
		label += " +" + strconv.Itoa(r.hidden)
	}
	return label
}

// selected is the line of the cursor, or nil.
func (m *Model) selected() *Line {
	if m.cursor >= len(m.rows) {
		return nil
	}
	return &m.sample.Nodes[m.rows[m.cursor].line]
}

// scroll moves the window so that the cursor is in it.
func (m *Model) scroll() {
	room := m.layout().rows
	m.offset = min(m.offset, m.cursor, max(len(m.rows)-room, 0))
	m.offset = max(m.offset, m.cursor-room+1, 0)
	m.details.offset = max(min(m.details.offset, len(m.details.lines)-1), 0)
}
