package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Target describes a measured task queue, which is one row of the tables.
type Target struct {
	Name, Label string
	About       string // description of its configuration, in Markdown
	Against     string // name of the magne-actors target to compare it with; empty for magne-actors itself
}

// rowLabel is the label in Markdown: bold for the rows of magne-actors.
func (c Target) rowLabel() string {
	if c.Against == "" {
		return "**" + c.Label + "**"
	}
	return c.Label
}

// Report holds the runs to report and the targets that they belong to.
type Report struct {
	Targets []Target
	Runs    []Run
}

// section is a table with its heading.
type section struct {
	title, about string
	columns      []series
	plot         string // base name of the plot's file; empty for no plot
	panels       []series
	after        string
}

// magneTable quotes the results that the Python project magne published for the Sleep workload.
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
			about: "Seconds until all jobs are done. *Not run* means that the total sleep time, divided by the system's concurrency, exceeds the time limit of a run." + r.concurrencyNote(Sleep),
		},
	}
	for _, c := range r.columns(Sleep, "%s sleeping jobs") {
		if c.column >= 10_000 { // smaller runs mostly measure startup cost
			s := plain("The cost of "+c.title, "", Sleep, c.column, seconds(), cpu(), memory())
			s.columns, s.plot = s.columns[1:], fmt.Sprint(Sleep, "-", c.column)
			all = append(all, s)
		}
	}
	sizes := r.distinct(func(run Run) []string { return only(run.Work == Processes, grouped(run.N)) })
	return append(all, section{
		title: "Scaling with the number of processes", columns: r.columns(Processes, "on %s"),
		about: "Seconds for " + sizes + " sleeping jobs, with at most 1,000 running concurrently in each process." + r.concurrencyNote(Processes),
	})
}

// columns returns one series of durations for each size at which the workload was run.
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

func (r *Report) concurrencyNote(work string) string {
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

// distinct calls the function for every run and returns the unique values, sorted and
// comma-separated.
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

// present returns the targets that have a result in at least one of the series.
func (r *Report) present(all []series) []Target {
	return slices.DeleteFunc(slices.Clone(r.Targets), func(c Target) bool {
		return !slices.ContainsFunc(all, func(s series) bool { return r.cell(s, c.Name) != cell{} })
	})
}

// Tables returns only the tables of the report, as Markdown.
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
	for _, target := range r.present(columns) {
		cells, counts := []string{target.rowLabel()}, []string{}
		for _, s := range columns {
			c := r.cell(s, target.Name)
			cells, counts = append(cells, cmp.Or(c.String(), "–")), append(counts, strconv.Itoa(c.runs))
		}
		if slices.Min(counts) == slices.Max(counts) {
			counts = counts[:1]
		}
		fmt.Fprintf(&b, "| %s | %s |\n", strings.Join(cells, " | "), strings.Join(counts, ", "))
	}
	return b.String() + "\n" + r.ahead(columns)
}

// ahead returns a sentence naming the other task queues that beat the corresponding magne-actors
// target, or "" if none does.
func (r *Report) ahead(columns []series) string {
	var peers []string
	for _, target := range r.Targets {
		var where []string
		for _, s := range columns {
			if r.cell(s, target.Name).beats(r.cell(s, target.Against), s.metric) {
				title, _, _ := strings.Cut(s.title, ", ") // without the unit
				where = append(where, title)
			}
		}
		if where != nil {
			peers = append(peers, fmt.Sprintf("%s (%s)", target.Label, strings.Join(where, "; ")))
		}
	}
	if peers == nil {
		return ""
	}
	return "Ahead of the magne-actors row above them: " + strings.Join(peers, ", ") + ".\n\n"
}

// absent returns a sentence naming the targets that were not measured, or "" if all were.
func (r *Report) absent() string {
	var names []string
	for _, target := range r.Targets {
		if slices.ContainsFunc(r.Runs, func(run Run) bool { return run.System == target.Name && run.Missing == "" }) {
			continue
		}
		if why := r.distinct(func(run Run) []string { return only(run.System == target.Name, run.String()) }); why != "" {
			target.Label += " (" + why + ")"
		}
		names = append(names, target.Label)
	}
	if names == nil {
		return ""
	}
	return "Not measured: " + strings.Join(names, "; ") + ".\n\n"
}

// setups returns a Markdown table with the configuration and command lines of each target.
func (r *Report) setups() string {
	var b strings.Builder
	b.WriteString("## How each system was set up\n\n| system | setup | command for empty jobs | command for its largest run of sleeping jobs |\n|---|---|---|---|\n")
	for _, target := range r.Targets {
		if slices.ContainsFunc(r.Runs, func(run Run) bool { return run.System == target.Name && run.Done > 0 }) {
			fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", target.Label, target.About, r.command(target, Empty), r.command(target, Sleep))
		}
	}
	return b.String()
}

func (r *Report) command(target Target, work string) string {
	var largest Run
	for _, run := range r.Runs {
		if run.System == target.Name && run.Work == work && run.Done > 0 && run.N >= largest.N {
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
