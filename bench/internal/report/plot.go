package report

import (
	"cmp"
	"fmt"
	"html"
	"strings"
)

// The layout of a plot, in pixels.
const (
	plotWidth  = 960
	labelWidth = 380
	valueWidth = 72 // room for the number after the longest bar
	headHeight = 76
	rowHeight  = 22
	groupGap   = 10
)

// plotStyle gives a plot its own background, so that it stays readable when the page's theme differs
// from the browser's.
const plotStyle = `<style>
text{font:13px system-ui,sans-serif;fill:#1f2328}text.ours,.title{font-weight:600}.note{font-size:11px;fill:#59636e}
.page{fill:#fff}rect.ours{fill:#218bff}rect.peer{fill:#afb8c1}path{stroke:#1f2328}
@media(prefers-color-scheme:dark){
text{fill:#f0f6fc}.note{fill:#9198a1}.page{fill:#0d1117}rect.peer{fill:#59636e}path{stroke:#f0f6fc}
}
</style>
`

type canvas struct{ strings.Builder }

func (c *canvas) text(x, y int, class, text string) {
	fmt.Fprintf(c, `<text x="%d" y="%d" class="%s">%s</text>`+"\n", x, y, class, html.EscapeString(text))
}

func (c Target) class() string {
	if c.Against == "" {
		return "ours"
	}
	return "peer"
}

// plot returns an SVG bar chart with a row for each target and a panel for each series.
func (r *Report) plot(title string, panels []series) string {
	c := new(canvas)
	rows := r.present(panels)
	c.text(12, 22, "title", title)
	var tops, counts []int
	y := headHeight
	for i, target := range rows {
		if i > 0 && target.Against == "" {
			y += groupGap
		}
		c.text(12, y+12, target.class(), target.Label)
		tops = append(tops, y)
		y = y + rowHeight
	}
	width := (plotWidth - labelWidth) / len(panels)
	for i, s := range panels {
		counts = append(counts, r.panel(c, s, rows, tops, labelWidth+i*width, width-valueWidth)...)
	}
	c.text(12, y+18, "note", fmt.Sprintf("Bars are medians of %s runs on %s. Lines go from the lowest run to the highest.", span(counts), r.machines()))
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" role="img">
<title>%s</title>
%s<rect class="page" width="100%%" height="100%%" rx="6"/>
%s</svg>
`, plotWidth, y+30, html.EscapeString(title), plotStyle, c)
}

// panel draws the bars of one series on an axis that starts at zero. It returns the number of runs
// behind each bar.
func (r *Report) panel(c *canvas, s series, rows []Target, tops []int, left, width int) (counts []int) {
	better := "lower is better"
	most := 1e-9
	if s.metric.better == higher {
		better = "higher is better"
	}
	c.text(left, headHeight-27, "head", s.title)
	c.text(left, headHeight-12, "note", better)
	for _, target := range rows {
		most = max(most, r.cell(s, target.Name).high)
	}
	length := func(v float64) int { return max(1, int(v/most*float64(width))) }
	for i, target := range rows {
		v := r.cell(s, target.Name)
		y := tops[i]
		if v.runs == 0 {
			c.text(left, y+12, "note", cmp.Or(v.failure, "not measured"))
			continue
		}
		fmt.Fprintf(c, `<rect class="%s" x="%d" y="%d" width="%d" height="15"/><path d="M%d %d.5H%d"/>`+"\n",
			target.class(), left, y, length(v.median), left+length(v.low), y+7, left+length(v.high))
		c.text(left+length(v.high)+5, y+12, target.class(), figure(v.median))
		counts = append(counts, v.runs)
	}
	return counts
}
