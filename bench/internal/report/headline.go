package report

import (
	"fmt"
	"slices"
	"strings"
)

const headlineTitle = "Jobs of 5 to 50 ms on magne-actors and other task queues"

// headlineColumns returns the figures that the README's table must have, and that its chart shows.
func headlineColumns() []series {
	return []series{
		{"jobs per second", IO, 0, Rate()},
		{"memory with servers, MiB", IO, 0, totalMemory()},
		{"jobs per second by default", IODefault, 0, Rate()},
	}
}

// checkHeadline returns an error if a figure of the README's table has too few runs.
func (r *Report) checkHeadline() error {
	var missing []string
	for _, name := range r.Headline {
		for _, s := range headlineColumns() {
			if runs := r.cell(s, name).runs; runs < LeastRuns {
				missing = append(missing, fmt.Sprintf("%s on %s has %d", s.work, name, runs))
			}
		}
	}
	if missing == nil {
		return nil
	}
	return fmt.Errorf("each figure in the README needs %d finished runs, but %s: delete the lines of unfinished runs, and run `go run ./bench compare` again",
		LeastRuns, strings.Join(slices.Compact(missing), ", "))
}

// readmeTable returns the rows of magne-actors. Those of the other systems are in docs/benchmarks.md.
func (r *Report) readmeTable() string {
	isPeer := func(name string) bool { return r.target(name).Against != "" }
	return r.headlineTable(slices.DeleteFunc(slices.Clone(r.Headline), isPeer), headlineColumns())
}

// headlineTable returns a table of the named targets, which has one median in each cell.
func (r *Report) headlineTable(names []string, columns []series) string {
	var b strings.Builder
	b.WriteString("| | concurrency |")
	for _, s := range columns {
		b.WriteString(" " + s.title + " |")
	}
	b.WriteString("\n|---|--:|" + strings.Repeat("--:|", len(columns)) + "\n")
	for _, name := range names {
		fmt.Fprintf(&b, "| %s | %s |", r.target(name).rowLabel(), r.concurrency(name))
		for _, s := range columns {
			text := "–"
			if c := r.cell(s, name); c.runs >= LeastRuns {
				text = c.brief()
			}
			b.WriteString(" " + text + " |")
		}
		b.WriteString("\n")
	}
	return withNotes(b.String())
}

// concurrency formats how many jobs a target could run at a time in the IO workload.
func (r *Report) concurrency(name string) string {
	return r.of(IO).distinct(func(run Run) []string {
		return only(run.System == name && run.Finished(), grouped(run.Concurrency))
	})
}

func (r *Report) headlineChart() string {
	chart := &Report{Runs: r.Runs}
	for _, name := range r.Headline {
		chart.Targets = append(chart.Targets, r.target(name))
	}
	return chart.plot(headlineTitle, headlineColumns())
}
