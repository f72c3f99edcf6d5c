package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Contender is a row of the tables.
type Contender struct {
	Name, Label string
	About       string // how it is set up, in Markdown
	Against     string // the name of that of ours which would take its place; "": it is ours
}

// Report is runs, and who made them.
type Report struct {
	Contenders []Contender
	Runs       []Run
}

// section is a table with its heading.
type section struct {
	title, about string
	columns      []series
	plot         string // the name of its file
	panels       []series
	after        string
}

// magneTable is the figures that magne has published for the work of Sleep.
const magneTable = `[magne's own table](https://github.com/allenling/magne/blob/782d069ffd203f7f2f72541d44177755ad927646/README.rst), from another machine (Core i5-4250U, Python 3.6). Its sleeps are random; here every run has the same ones, of which the first 100 have none of 10 s.

| | 100 tasks | 1,000 tasks | 5,000 tasks | 10,000 tasks |
|---|--:|--:|--:|--:|
| magne, coroutines | 5.33 | 10.55 | 11.15 | 11.96 |
| magne, threads | 9.93 | 48.05 | | |
| Celery, or magne with processes | 45.12 | | | |
| Dramatiq threads | 6.52 | 39.57 | 204.70 | 408.10 |
| Dramatiq gevent | 6.63 | 14.96 | 15.37 | 23.47 |

`

func (r *Report) sections() []section {
	plain := func(title, about, work string, column int, metrics ...metric) section {
		s := section{title: title, about: about, plot: work}
		for _, m := range metrics {
			s.columns = append(s.columns, series{m.name, work, column, m})
		}
		s.panels = s.columns
		return s
	}
	all := []section{
		plain("Tasks that do nothing", "", Empty, 0, rate(), cpu(), memory()),
		plain("With 1 KB of arguments", "", Small, 0, rate(), cpu(), memory()),
		plain("With 100 KB of arguments", "", Large, 0, rate(), cpu(), memory()),
		plain("From publish to start", "A quorum queue and PostgreSQL have a task on the disk before they hand it out; a classic queue, our own broker and Redis do not.", Start, 0, wait(), longWait()),
		{
			title: "Tasks that sleep", columns: r.columns(Sleep, "%s tasks"), after: magneTable,
			about: "Seconds until all are done. *Not run* is where the sleeping alone, divided by the contender's slots, takes longer than a run may." + r.company(Sleep),
		},
	}
	for _, c := range r.columns(Sleep, "%s tasks that sleep") {
		if c.column >= 10_000 { // with fewer, the cost is that of starting
			s := plain("The cost of "+c.title, "", Sleep, c.column, seconds(), cpu(), memory())
			s.columns, s.plot = s.columns[1:], fmt.Sprint(Sleep, "-", c.column)
			all = append(all, s)
		}
	}
	sizes := r.distinct(func(run Run) []string { return only(run.Work == Processes, grouped(run.N)) })
	return append(all, section{
		title: "On several processes", columns: r.columns(Processes, "on %s"),
		about: "Seconds for " + sizes + " tasks that sleep, at most 1,000 at once in a process." + r.company(Processes),
	})
}

// columns has the seconds of each size of a work.
func (r *Report) columns(work, title string) (all []series) {
	var sizes []int
	for _, run := range r.Runs {
		if run.Work == work && run.Missing == "" {
			sizes = append(sizes, run.Column())
		}
	}
	slices.Sort(sizes)
	for _, size := range slices.Compact(sizes) {
		all = append(all, series{fmt.Sprintf(title, grouped(size)), work, size, seconds()})
	}
	return all
}

func (r *Report) company(work string) string {
	most := 0
	for _, run := range r.Runs {
		if run.Work == work && run.SideBySide {
			most = max(most, run.N)
		}
	}
	if most == 0 {
		return ""
	}
	return " Runs of up to " + grouped(most) + " tasks mostly wait and were made side by side, each starting when the one before had done a task."
}

// distinct lists what the runs say, each thing once.
func (r *Report) distinct(of func(Run) []string) string {
	var all []string
	for _, run := range r.Runs {
		all = append(all, of(run)...)
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), ", ")
}

func only(ok bool, words ...string) []string {
	if !ok {
		return nil
	}
	return words
}

// present are the contenders that have something to show in one of the series.
func (r *Report) present(all []series) []Contender {
	return slices.DeleteFunc(slices.Clone(r.Contenders), func(c Contender) bool {
		return !slices.ContainsFunc(all, func(s series) bool { return r.cell(s, c.Name) != cell{} })
	})
}

// Tables returns the figures alone, as Markdown.
func (r *Report) Tables() string {
	var b strings.Builder
	for _, s := range r.sections() {
		if len(r.present(s.columns)) > 0 {
			fmt.Fprintf(&b, "### %s\n\n%s", s.title, r.table(s.columns))
		}
	}
	return b.String() + r.absent()
}

func (r *Report) table(columns []series) string {
	var b strings.Builder
	b.WriteString("| |")
	for _, s := range columns {
		b.WriteString(" " + s.title + " |")
	}
	b.WriteString(" runs |\n|---|" + strings.Repeat("--:|", len(columns)+1) + "\n")
	for _, who := range r.present(columns) {
		cells, counts := []string{who.Label}, []string{}
		if who.Against == "" {
			cells[0] = "**" + who.Label + "**"
		}
		for _, s := range columns {
			c := r.cell(s, who.Name)
			cells, counts = append(cells, cmp.Or(c.String(), "–")), append(counts, strconv.Itoa(c.runs))
		}
		if slices.Min(counts) == slices.Max(counts) {
			counts = counts[:1]
		}
		fmt.Fprintf(&b, "| %s | %s |\n", strings.Join(cells, " | "), strings.Join(counts, ", "))
	}
	return b.String() + "\n" + r.ahead(columns)
}

// ahead names the peers that beat the contender of ours which would take their place.
func (r *Report) ahead(columns []series) string {
	var peers []string
	for _, who := range r.Contenders {
		var where []string
		for _, s := range columns {
			if r.cell(s, who.Name).beats(r.cell(s, who.Against), s.metric) {
				title, _, _ := strings.Cut(s.title, ", ") // without the unit
				where = append(where, title)
			}
		}
		if where != nil {
			peers = append(peers, fmt.Sprintf("%s (%s)", who.Label, strings.Join(where, "; ")))
		}
	}
	if peers == nil {
		return ""
	}
	return "Ahead of the bold row above them: " + strings.Join(peers, ", ") + ".\n\n"
}

// absent names the contenders without a run.
func (r *Report) absent() string {
	var names []string
	for _, who := range r.Contenders {
		if slices.ContainsFunc(r.Runs, func(run Run) bool { return run.System == who.Name && run.Missing == "" }) {
			continue
		}
		if why := r.distinct(func(run Run) []string { return only(run.System == who.Name, run.String()) }); why != "" {
			who.Label += " (" + why + ")"
		}
		names = append(names, who.Label)
	}
	if names == nil {
		return ""
	}
	return "Not measured: " + strings.Join(names, "; ") + ".\n\n"
}

// setups says how each contender was run.
func (r *Report) setups() string {
	var b strings.Builder
	b.WriteString("### How each was set up\n\n| | | tasks that do nothing | its largest run of tasks that sleep |\n|---|---|---|---|\n")
	for _, who := range r.Contenders {
		if slices.ContainsFunc(r.Runs, func(run Run) bool { return run.System == who.Name && run.Done > 0 }) {
			fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", who.Label, who.About, r.command(who, Empty), r.command(who, Sleep))
		}
	}
	return b.String() + "\n"
}

func (r *Report) command(who Contender, work string) string {
	var largest Run
	for _, run := range r.Runs {
		if run.System == who.Name && run.Work == work && run.Done > 0 && run.N >= largest.N {
			largest = run
		}
	}
	switch largest.Copies {
	case 0:
		return "–"
	case 1:
		return "`" + largest.Command + "`"
	}
	return fmt.Sprintf("%d × `%s`", largest.Copies, largest.Command)
}
