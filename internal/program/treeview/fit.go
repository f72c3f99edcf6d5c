package treeview

import (
	"slices"
	"strings"
)

// This file fits the tables of Render and PS into a terminal that is too narrow for them.

const (
	usualState   = 20 // columns are hidden before STATE becomes narrower than this
	minState     = 10 // enough for the state without its detail
	maxNoteLines = 3
)

// writeFitted writes the table in the form that fits the terminal.
func (t *table) writeFitted(b *strings.Builder, o Options) {
	if o.Width == 0 || o.Wide || t.fits(o.Width) {
		t.write(b, o)
	} else {
		t.writeNarrow(b, o)
	}
}

// fits reports whether all columns fit, with room for the beginning of each error.
func (t *table) fits(width int) bool {
	errors := t.columnWidth(len(t.columns) - 1)
	return t.width()-errors+min(errors, 2*minLast) <= width
}

// writeNarrow writes the table with the errors below their nodes, and without the columns that do not fit.
func (t *table) writeNarrow(b *strings.Builder, o Options) {
	errors := t.remove("LAST-ERROR")
	if at := t.index(inFlightTitle); at >= 0 {
		t.columns[at].title = "IN-FLIGHT"
	}
	t.reduceIndents()
	hidden := t.shrink(o.Width)
	var text strings.Builder
	t.write(&text, Options{Color: o.Color})
	for i, line := range slices.Collect(strings.Lines(text.String())) {
		b.WriteString(line)
		if i > 0 && errors[i-1] != "" {
			writeNote(b, t.indents[i-1], "last error: "+errors[i-1], o.Width)
		}
	}
	if len(hidden) > 0 {
		writeNote(b, "", "Not shown: "+strings.Join(hidden, ", ")+". Use -o wide for all columns.", o.Width)
	}
}

// reduceIndents indents each level by two columns instead of three.
func (t *table) reduceIndents() {
	narrow := strings.NewReplacer("|  ", "| ", "   ", "  ")
	for i, r := range t.rows {
		id := strings.TrimLeft(r.cells[0], "| ")
		r.cells[0] = narrow.Replace(strings.TrimSuffix(r.cells[0], id)) + id
		t.indents[i] = narrow.Replace(t.indents[i]) + " "
	}
}

// shrink hides columns, the least needed first, and truncates STATE. It returns the hidden titles. Ids
// stay whole, because other commands take them as arguments.
func (t *table) shrink(width int) (hidden []string) {
	state := t.columnWidth(t.index("STATE"))
	room := func() int { return width - (t.width() - state) }
	hideUntil := func(wanted int, titles ...string) {
		for _, title := range titles {
			if t.index(title) >= 0 && room() < min(state, wanted) {
				t.remove(title)
				hidden = append(hidden, title)
			}
		}
	}
	hideUntil(usualState, "PID", "SETTLED", "KIND", "UP")
	hideUntil(minState, "RUNNING", "IN-FLIGHT", "QUEUED", "RESTARTS")
	limit := max(room(), minState)
	at := t.index("STATE")
	for _, r := range t.rows {
		r.cells[at] = Truncate(r.cells[at], limit)
	}
	return hidden
}

// writeNote wraps text between words, and truncates what does not fit in maxNoteLines.
func writeNote(b *strings.Builder, indent, text string, width int) {
	room := max(width-Width(indent), minLast)
	var lines []string
	for word := range strings.FieldsSeq(Truncate(text, room*maxNoteLines)) {
		last := len(lines) - 1
		if len(lines) == maxNoteLines || last >= 0 && Width(lines[last]+" "+word) <= room {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	for _, line := range lines {
		b.WriteString(indent + Truncate(line, room) + "\n")
	}
}

func (g *grid) index(title string) int {
	return slices.IndexFunc(g.columns, func(c column) bool { return c.title == title })
}

// remove deletes a column and returns its cells.
func (g *grid) remove(title string) (cells []string) {
	at := g.index(title)
	g.columns = slices.Delete(g.columns, at, at+1)
	for i := range g.rows {
		r := &g.rows[i]
		cells = append(cells, r.cells[at])
		r.cells = slices.Delete(r.cells, at, at+1)
	}
	return cells
}

// width returns the width of the table if nothing is truncated.
func (g *grid) width() int {
	total := len(gap) * (len(g.columns) - 1)
	for i := range g.columns {
		total += g.columnWidth(i)
	}
	return total
}
