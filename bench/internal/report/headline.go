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

// withClaimAhead returns the target that is the named one with claim_ahead, if there is one.
func (r *Report) withClaimAhead(name string) (Target, bool) {
	i := slices.IndexFunc(r.Targets, func(c Target) bool { return c.WithoutClaimAhead == name })
	if i < 0 {
		return Target{}, false
	}
	return r.Targets[i], true
}

// checkHeadline returns an error if a figure of the README's table has too few runs.
func (r *Report) checkHeadline() error {
	var missing []string
	check := func(s series, name string) {
		if runs := r.cell(s, name).runs; runs < LeastRuns {
			missing = append(missing, fmt.Sprintf("%s on %s has %d", s.work, name, runs))
		}
	}
	columns := headlineColumns()
	for _, name := range r.Headline {
		for _, s := range columns {
			check(s, name)
		}
		if target, ok := r.withClaimAhead(name); ok {
			check(columns[0], target.Name)
		}
	}
	if missing == nil {
		return nil
	}
	return fmt.Errorf("each figure in the README needs %d finished runs, but %s: delete the lines of unfinished runs, and run `go run ./bench compare` again",
		LeastRuns, strings.Join(slices.Compact(missing), ", "))
}

// headlineTable returns the README's table, which has one median in each cell. The rate with claim_ahead
// follows the rate without it.
func (r *Report) headlineTable() string {
	var b strings.Builder
	anonymous := series{"of which anonymous", IO, 0, anonymousMemory()}
	columns := r.recorded(slices.Insert(headlineColumns(), 2, anonymous))
	rate := columns[0]
	fmt.Fprintf(&b, "| | concurrency | %s | %[1]s with `claim_ahead` |", rate.title)
	for _, s := range columns[1:] {
		b.WriteString(" " + s.title + " |")
	}
	b.WriteString("\n|---|--:|" + strings.Repeat("--:|", len(columns)+1) + "\n")
	for _, name := range r.Headline {
		claimAhead := "–"
		if target, ok := r.withClaimAhead(name); ok {
			claimAhead = r.cell(rate, target.Name).brief()
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s |", r.target(name).rowLabel(), r.concurrency(name), r.cell(rate, name).brief(), claimAhead)
		for _, s := range columns[1:] {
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
		if target, ok := r.withClaimAhead(name); ok {
			chart.Targets = append(chart.Targets, target)
		}
	}
	return chart.plot(headlineTitle, headlineColumns())
}
