package report

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Publish replaces the text between these lines of a document.
const (
	beginMark = "<!-- made by go run ./bench report -->\n"
	endMark   = "<!-- end of the report -->\n"
)

// The files that Publish overwrites completely, relative to the repository root.
const (
	detailsFile  = "bench/results/compare.md"
	headlinePlot = "docs/benchmarks/headline.svg"
)

// LeastRuns is the number of finished runs that a published figure needs.
const LeastRuns = 5

// Publish writes the report into the repository at root: the headline into README.md, the summary
// into docs/benchmarks.md, and all tables and plots into bench/results. It leaves out figures with
// fewer than [LeastRuns] runs. It writes nothing if the headline needs such a figure, if a document
// lacks the marks for its part, or if runs that it compares are from different builds.
func (r *Report) Publish(root string) error {
	if !slices.ContainsFunc(r.Runs, Run.Finished) {
		return errors.New("no run has finished: measure with `go run ./bench compare` first")
	}
	if err := r.checkHeadline(); err != nil {
		return err
	}
	repeated := *r
	repeated.Runs = slices.DeleteFunc(slices.Clone(r.Runs), r.tooFewRuns)
	return repeated.write(root, r.omitted())
}

// tooFewRuns reports whether the run's measurement has finished fewer than LeastRuns times, or that of
// its target's RedisDefault has. Disk needs no RedisDefault, which writes nothing during a run.
func (r *Report) tooFewRuns(run Run) bool {
	s := series{work: run.Work, column: run.Column(), metric: Seconds()}
	if name := r.target(run.System).RedisDefault; name != "" && run.Work != Disk && r.cell(s, name).runs < LeastRuns {
		return true
	}
	return r.cell(s, run.System).runs < LeastRuns
}

// omitted returns a sentence naming the measurements that have too few runs, or "" if there are none.
func (r *Report) omitted() string {
	names := r.distinct(func(run Run) []string {
		return only(r.tooFewRuns(run), fmt.Sprintf("`%s` on `%s`", run.Work, run.System))
	})
	if names == "" {
		return ""
	}
	return fmt.Sprintf("Left out, because fewer than %d runs finished: %s. Redis with fsync also needs as many runs without it.\n\n", LeastRuns, names)
}

// write writes all files. omitted is the sentence that names the measurements that were left out.
func (r *Report) write(root, omitted string) error {
	if err := r.checkBuilds(); err != nil {
		return err
	}
	files := map[string]string{headlinePlot: r.headlineChart()}
	files[detailsFile] = r.details(files, omitted)
	for name, part := range map[string]string{"docs/benchmarks.md": r.summary() + omitted, "README.md": r.readmeTable()} {
		text, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			return err
		}
		before, rest, _ := strings.Cut(string(text), beginMark)
		_, after, ok := strings.Cut(rest, endMark)
		if !ok {
			return fmt.Errorf("%s lacks the markers for the report: add these lines\n%s%s", name, beginMark, endMark)
		}
		files[name] = before + beginMark + "\n" + part + endMark + after
	}
	if err := os.RemoveAll(filepath.Join(root, path.Dir(detailsFile), "plots")); err != nil {
		return err
	}
	for name, text := range files {
		file := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// checkBuilds returns an error unless, in each workload, the targets that are compared with each other
// were measured with one build.
func (r *Report) checkBuilds() error {
	var compared [][]string
	for _, target := range r.Targets {
		compared = append(compared, []string{target.Name, target.Against}, []string{target.Name, target.RedisDefault})
	}
	inRatios := map[string][][]string{} // by workload
	for _, q := range r.Ratios {
		inRatios[q.Work] = append(inRatios[q.Work], append([]string{q.Ours}, q.Others...))
	}
	for _, work := range r.workloads() {
		for _, names := range slices.Concat(compared, inRatios[work]) {
			part := r.of(work)
			part.Runs = slices.DeleteFunc(part.Runs, func(run Run) bool { return !slices.Contains(names, run.System) })
			if builds := part.builds(); strings.Contains(builds, ", ") {
				return fmt.Errorf("the runs of the workload %s for %s are from several builds (%s): delete the lines of the older ones, and run `go run ./bench compare` again",
					work, strings.TrimSpace(strings.Join(names, " ")), builds)
			}
		}
	}
	return nil
}

func (r *Report) machines() string {
	return r.distinct(func(run Run) []string { return only(run.Done > 0, run.Machine) })
}

func (r *Report) builds() string {
	return r.distinct(func(run Run) []string { return only(run.Done > 0, cmp.Or(run.Build, "unknown")) })
}

// origin returns the sentences that name the command, where it ran, and the software that it measured.
func (r *Report) origin(where string) string {
	brokers := r.distinct(func(run Run) []string { return only(run.Done > 0, run.Broker) })
	versions := r.distinct(func(run Run) []string { return only(run.Done > 0, run.Versions...) })
	return fmt.Sprintf("Measured with `go run ./bench compare` %s. Servers: %s. Software: %s.\n\n", where, brokers, versions)
}

// commits names the commit and the machine of each workload.
func (r *Report) commits() string {
	works := map[string][]string{} // by commit and machine
	for _, work := range r.workloads() {
		where := fmt.Sprintf("at commit `%s`, on %s", r.of(work).builds(), r.of(work).machines())
		works[where] = append(works[where], "`"+work+"`")
	}
	var parts []string
	for _, where := range slices.Sorted(maps.Keys(works)) {
		if len(works) > 1 {
			where = "for " + strings.Join(works[where], ", ") + " " + where
		}
		parts = append(parts, where)
	}
	return strings.Join(parts, "; ")
}

// workloads returns the names of the workloads that have been measured.
func (r *Report) workloads() []string {
	return strings.Split(r.distinct(func(run Run) []string { return only(run.Done > 0, run.Work) }), ", ")
}

// of returns a report with only the runs of one workload.
func (r *Report) of(work string) *Report {
	return &Report{Runs: slices.DeleteFunc(slices.Clone(r.Runs), func(run Run) bool { return run.Work != work })}
}

// summary returns the text for docs/benchmarks.md: the README's table with one more column, its chart, and the main ratios.
func (r *Report) summary() string {
	chart := fmt.Sprintf("![%s](%s)\n\n", headlineTitle, strings.TrimPrefix(headlinePlot, "docs/"))
	link := fmt.Sprintf("Each figure is the median of at least %d runs. "+
		"The [full results](../%s) have more figures, the spread of each, the measured commits, and the command line of each system.\n\n", LeastRuns, detailsFile)
	ratios := slices.DeleteFunc(slices.Clone(r.Ratios), func(q Ratio) bool { return !q.Summary })
	columns := slices.Insert(headlineColumns(), 2, series{"of which anonymous", IO, 0, anonymousMemory()})
	return r.origin("on "+r.machines()) + r.headlineTable(r.Headline, r.recorded(columns)) + chart + link + r.ratioTable(ratios)
}

// details returns the text of detailsFile, and adds its plots to files.
func (r *Report) details(files map[string]string, omitted string) string {
	var b strings.Builder
	b.WriteString("<!-- Generated by `go run ./bench report`. Do not edit. -->\n# Comparison with other task queues: full results\n\n" + r.origin(r.commits()) +
		"Each figure is the median of the runs, with the lowest and the highest in parentheses. " +
		"Another system counts as ahead when each of its runs beats each run of magne-actors by 2 % or more. " +
		"[Benchmarks](../../docs/benchmarks.md) has the summary, and [the method](README.md#method) is described separately.\n\n" + omitted)
	for _, s := range r.sections() {
		if len(r.present(s.columns)) == 0 {
			continue
		}
		fmt.Fprintf(&b, "## %s\n\n", s.title)
		if s.about != "" {
			b.WriteString(s.about + "\n\n")
		}
		if s.plot != "" && !r.mixesMachines(s.columns) { // bars of different machines cannot be compared
			plot := "plots/" + s.plot + ".svg"
			files[path.Join(path.Dir(detailsFile), plot)] = r.plot(s.title, s.panels)
			fmt.Fprintf(&b, "![%s, as a bar chart](%s)\n\n", s.title, plot)
		}
		b.WriteString(r.table(s.columns))
	}
	return b.String() + strings.TrimPrefix(r.ratioTable(r.Ratios), "#") + r.setups()
}
