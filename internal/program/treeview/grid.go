package treeview

import (
	"strings"

	"github.com/magne-actors/magne-actors/internal/program/control"
)

// gap separates two columns.
const gap = "  "

// minLast is the minimum width to which the last column is truncated.
const minLast = 20

// grid is a text table whose last column is truncated to fit the terminal.
type grid struct {
	columns []column
	rows    []row
}

// column is the title of a column and the format of its cells.
type column struct {
	title   string
	figures bool // right-aligned, for numbers
	health  bool // coloured by the health of the row
	usual   int  // minimum width with Options.Steady
}

// row is one line: the cells without padding.
type row struct {
	cells  []string
	health control.Health
}

// write writes the titles and the rows, each with a newline.
func (g *grid) write(b *strings.Builder, o Options) {
	titles := row{}
	for _, c := range g.columns {
		titles.cells = append(titles.cells, c.title)
	}
	rows := append([]row{titles}, g.rows...)
	last := len(g.columns) - 1
	widths := make([]int, len(g.columns)) // text in the last column is not padded
	before := 0                           // width of everything left of the last column
	for i := range last {
		if o.Steady {
			widths[i] = g.columns[i].usual
		}
		widths[i] = max(widths[i], g.columnWidth(i))
		before += widths[i] + len(gap)
	}
	if g.columns[last].figures {
		widths[last] = g.columnWidth(last)
	}
	for i, r := range rows {
		if i == 0 && o.Untitled {
			continue
		}
		if o.Width > 0 {
			r.cells[last] = Truncate(r.cells[last], max(o.Width-before, minLast))
		}
		b.WriteString(g.line(r, widths, o.Color && i > 0))
		b.WriteByte('\n')
	}
}

func (g *grid) columnWidth(i int) int {
	width := Width(g.columns[i].title)
	for _, r := range g.rows {
		width = max(width, Width(r.cells[i]))
	}
	return width
}

// line pads the cells of a row and joins them, without trailing spaces.
func (g *grid) line(r row, widths []int, color bool) string {
	var b strings.Builder
	for i, cell := range r.cells {
		pad := strings.Repeat(" ", max(widths[i]-Width(cell), 0))
		if g.columns[i].health {
			cell = Paint(cell, r.health, color)
		}
		if g.columns[i].figures {
			b.WriteString(pad + cell + gap)
		} else {
			b.WriteString(cell + pad + gap)
		}
	}
	return strings.TrimRight(b.String(), " ")
}
