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

// rowLabel is the label in Markdown: bold for the rows of magne-actors.
func (c Contender) rowLabel() string {
	if c.Against == "" {
		return "**" + c.Label + "**"
	}
	return c.Label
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
const magneTable = `For comparison, [magne's own results](https://github.com/allenling/magne/blob/782d069ffd203f7f2f72541d44177755ad927646/README.rst) in seconds, from another machine (Core i5-4250U, Python 3.6). Its sleep times are random. Our runs all use the same sequence, in which none of the first 100 jobs sleeps for 10 s.

| | 100 jobs | 1,000 jobs | 5,000 jobs | 10,000 jobs |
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
		plain("Empty jobs", "", Empty, 0, rate(), cpu(), memory()),
		plain("Jobs with 1 KB of arguments", "", Small, 0, rate(), cpu(), memory()),
		plain("Jobs with 100 KB of arguments", "", Large, 0, rate(), cpu(), memory()),
		plain("Latency from publish to start", "A quorum queue and PostgreSQL write a job to disk before they deliver it. A classic queue, the embedded broker and Redis do not.", Start, 0, wait(), longWait()),
		{
			title: "Sleeping jobs", columns: r.columns(Sleep, "%s jobs"), after: magneTable,
			about: "Seconds until all jobs are done. *Not run* means that the total sleep time, divided by the system's concurrency, exceeds the time limit of a run." + r.company(Sleep),
		},
	}
	for _, c := range r.columns(Sleep, "%s sleeping jobs") {
		if c.column >= 10_000 { // with fewer, the cost is that of starting
			s := plain("The cost of "+c.title, "", Sleep, c.column, seconds(), cpu(), memory())
			s.columns, s.plot = s.columns[1:], fmt.Sprint(Sleep, "-", c.column)
			all = append(all, s)
		}
	}
	sizes := r.distinct(func(run Run) []string { return only(run.Work == Processes, grouped(run.N)) })
	return append(all, section{
		title: "Scaling with the number of processes", columns: r.columns(Processes, "on %s"),
		about: "Seconds for " + sizes + " sleeping jobs, with at most 1,000 running concurrently in each process." + r.company(Processes),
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
	return " Runs of up to " + grouped(most) + " jobs are mostly idle, so they ran concurrently. Each started when the previous one had finished its first job."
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
		cells, counts := []string{who.rowLabel()}, []string{}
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
	return "Ahead of the magne-actors row above them: " + strings.Join(peers, ", ") + ".\n\n"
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
	b.WriteString("## How each system was set up\n\n| system | setup | command for empty jobs | command for its largest run of sleeping jobs |\n|---|---|---|---|\n")
	for _, who := range r.Contenders {
		if slices.ContainsFunc(r.Runs, func(run Run) bool { return run.System == who.Name && run.Done > 0 }) {
			fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", who.Label, who.About, r.command(who, Empty), r.command(who, Sleep))
		}
	}
	return b.String()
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
