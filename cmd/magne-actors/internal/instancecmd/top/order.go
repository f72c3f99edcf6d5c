package top

import (
	"cmp"
	"slices"
	"strings"
)

// order is a sort order of the list.
type order struct {
	name   string
	column string // the column that shows the sort key
	// compare is nil for tree order, the only order that draws the tree.
	compare func(a, b *Line) int
}

// orders returns the sort orders that the key s cycles through.
func orders() []order {
	return []order{
		{name: "tree"},
		{name: "name", compare: func(a, b *Line) int { return natural(a.ID, b.ID) }},
		{name: "rate", column: "SETTLED/S", compare: func(a, b *Line) int {
			return cmp.Or(most(a.ended(), b.ended()), most(a.HandledRate, b.HandledRate))
		}},
		{name: "in flight", column: "IN-FLIGHT", compare: func(a, b *Line) int {
			return cmp.Or(most(a.InFlight, b.InFlight), most(a.Running, b.Running))
		}},
		{name: "queue", column: "QUEUED", compare: func(a, b *Line) int {
			return cmp.Or(most(a.queuedJobs, b.queuedJobs), most(a.Mailbox, b.Mailbox))
		}},
		{name: "restarts", column: "RESTARTS", compare: func(a, b *Line) int { return most(a.Restarts, b.Restarts) }},
		{name: "cpu", column: "CPU%", compare: func(a, b *Line) int { return cmp.Compare(b.CPU, a.CPU) }},
		{name: "rss", column: "RSS", compare: func(a, b *Line) int { return cmp.Compare(b.RSS, a.RSS) }},
	}
}

// most compares for descending order, with nil values last.
func most[N int64 | float64](a, b *N) int {
	switch {
	case a == nil && b == nil:
		return 0
	case a == nil:
		return 1
	case b == nil:
		return -1
	}
	return cmp.Compare(*b, *a)
}

// natural compares ids with embedded numbers by their value: p/9 before p/10.
func natural(a, b string) int {
	for a != "" && b != "" {
		da := digits(a)
		db := digits(b)
		if da > 0 && db > 0 {
			x := strings.TrimLeft(a[:da], "0")
			y := strings.TrimLeft(b[:db], "0")
			if c := cmp.Or(cmp.Compare(len(x), len(y)), strings.Compare(x, y)); c != 0 {
				return c
			}
			a = a[da:]
			b = b[db:]
			continue
		}
		if a[0] != b[0] {
			return cmp.Compare(a[0], b[0])
		}
		a = a[1:]
		b = b[1:]
	}
	return cmp.Compare(len(a), len(b))
}

// digits is how many digits s begins with.
func digits(s string) int {
	i := strings.IndexFunc(s, func(r rune) bool { return r < '0' || r > '9' })
	if i < 0 {
		return len(s)
	}
	return i
}

// row is a line of the list.
type row struct {
	line   int    // index of Sample.Nodes
	branch string // drawn before the id
	hidden int    // how many nodes are folded away below it
	match  bool   // no filter, or it matches
}

// arrangement says which nodes are in the list, and in which order.
type arrangement struct {
	order  order
	filter string          // substring of the id, kind, state or last error; "" matches all
	folded map[string]bool // by id; applies only in tree order without a filter
}

// arrange returns the rows of the list. In tree order a filter also shows the ancestors of each
// match, and ignores folding.
func (a arrangement) arrange(nodes []Line) []row {
	match := make([]bool, len(nodes))
	filter := strings.ToLower(a.filter)
	for i := range nodes {
		match[i] = filter == "" || nodes[i].has(filter)
	}
	if a.order.compare != nil {
		return a.flat(nodes, match)
	}
	shown := slices.Clone(match)
	for i := len(nodes) - 1; i > 0; i-- {
		if shown[i] {
			shown[nodes[i].parent] = true
		}
	}
	t := tree{nodes: nodes, match: match, shown: shown}
	if filter == "" {
		t.folded = a.folded
	}
	if len(nodes) > 0 && shown[0] {
		t.add(0, "", "")
	}
	return t.rows
}

func (a arrangement) flat(nodes []Line, match []bool) []row {
	var rows []row
	for i := range nodes {
		if match[i] {
			rows = append(rows, row{line: i, match: true})
		}
	}
	slices.SortStableFunc(rows, func(x, y row) int { return a.order.compare(&nodes[x.line], &nodes[y.line]) })
	return rows
}

// has reports whether the node matches a lower-case filter.
func (l *Line) has(filter string) bool {
	for _, text := range []string{l.ID, l.Kind, l.State, l.LastError} {
		if strings.Contains(strings.ToLower(text), filter) {
			return true
		}
	}
	return false
}

// tree makes rows in the order of the tree.
type tree struct {
	nodes        []Line
	match, shown []bool
	folded       map[string]bool
	rows         []row
}

// add appends node i and its visible descendants. first is the tree prefix of its own row, and rest
// is the prefix of the rows below it.
func (t *tree) add(i int, first, rest string) {
	r := row{line: i, branch: first, match: t.match[i]}
	below := t.nodes[i].below
	if below > 0 && t.folded[t.nodes[i].ID] {
		r.hidden = below
		t.rows = append(t.rows, r)
		return
	}
	t.rows = append(t.rows, r)
	last := -1
	for c := i + 1; c <= i+below; c += 1 + t.nodes[c].below {
		if t.shown[c] {
			last = c
		}
	}
	branch := rest + "|- "
	through := rest + "|  "
	for c := i + 1; c <= i+below; c += 1 + t.nodes[c].below {
		switch {
		case !t.shown[c]:
		case c == last:
			t.add(c, rest+"`- ", rest+"   ")
		default:
			t.add(c, branch, through)
		}
	}
}
