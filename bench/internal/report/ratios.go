package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Ratio is a row of the table that divides a figure of magne-actors by that of another target. For
// the Sleep workload, it uses the largest size that was measured.
type Ratio struct {
	Work   string
	Metric Metric
	Ours   string
	Others []string // the best of these targets is the divisor

	OthersWork string // the workload of the divisor, if it is not Work
	Summary    bool   // whether docs/benchmarks.md shows it, and not only the full results
}

// ratioTable returns the table of ratios with its heading, or "" if no ratio has both figures.
func (r *Report) ratioTable(ratios []Ratio) string {
	var b strings.Builder
	for _, q := range ratios {
		b.WriteString(r.ratioRow(q))
		if name := r.target(q.Others[0]).RedisDefault; name != "" {
			q.Others = []string{name}
			b.WriteString(r.ratioRow(q))
		}
	}
	if b.Len() == 0 {
		return ""
	}
	return "### Ratios\n\n| what is measured | magne-actors | median | compared with | median | ratio | runs |\n|---|---|--:|---|--:|--:|--:|\n" + b.String() + "\n"
}

// ratioRow returns a line of the table of ratios, or "" if one of its figures is missing.
func (r *Report) ratioRow(q Ratio) string {
	s := series{work: q.Work, metric: q.Metric}
	if q.Work == Sleep {
		s.column = r.mostSleepers()
	}
	theirs := s
	theirs.work = cmp.Or(q.OthersWork, q.Work)
	var other Target
	ours := r.figureOf(s, q.Ours)
	best := 0.0
	for _, name := range q.Others {
		if v := r.figureOf(theirs, name); v > 0 && (best == 0 || float64(q.Metric.better)*(v-best) > 0) {
			other = r.target(name)
			best = v
		}
	}
	if ours == 0 || best == 0 {
		return ""
	}
	if q.OthersWork != "" {
		other.Label = "its own `" + q.OthersWork + "`"
	}
	dividends := r.figuresOf(s, q.Ours)
	divisors := r.figuresOf(theirs, other.Name)
	return fmt.Sprintf("| %s | %s | %s | %s | %s | **%s**%s | %s |\n", s.question(), r.target(q.Ours).Label, figure(ours),
		other.Label, figure(best), figure(ours/best), spread(dividends, divisors), span([]int{len(dividends), len(divisors)}))
}

// spread formats the lowest and the highest ratio of two runs in the same round. It returns "" for a
// single round.
func spread(dividends, divisors []float64) string {
	var ratios []float64
	for i := range min(len(dividends), len(divisors)) {
		ratios = append(ratios, dividends[i]/divisors[i])
	}
	if len(ratios) < 2 {
		return ""
	}
	return fmt.Sprintf(" (%s–%s)", figure(slices.Min(ratios)), figure(slices.Max(ratios)))
}

// figuresOf is like figureOf, but returns the figure of each finished run, in the order of the rounds.
func (r *Report) figuresOf(s series, system string) (all []float64) {
	messages := float64(max(1, r.target(system).Messages))
	for _, run := range r.Runs {
		if run.Work == s.work && run.System == system && run.Column() == s.column && run.Finished() {
			all = append(all, s.metric.of(run)*messages)
		}
	}
	return all
}

// figureOf returns a target's median in a series, or 0 if it has none. A rate with features counts
// messages instead of jobs.
func (r *Report) figureOf(s series, system string) float64 {
	return r.cell(s, system).median * float64(max(1, r.target(system).Messages))
}

func (r *Report) target(name string) Target {
	if i := slices.IndexFunc(r.Targets, func(c Target) bool { return c.Name == name }); i >= 0 {
		return r.Targets[i]
	}
	return Target{}
}

// question describes what a series measures.
func (s series) question() string {
	switch s.work {
	case IO:
		if s.metric.name == TotalCPU().name {
			return "jobs of 5 to 50 ms, " + s.metric.name
		}
		return "jobs of 5 to 50 ms per second"
	case Distant:
		return "jobs of 5 to 50 ms per second, servers 5 ms away"
	case BusyCore:
		return "jobs of 5 to 50 ms per second, beside a busy core"
	case IODefault:
		return "default settings, " + s.metric.name
	case LiveSingle:
		return "empty jobs per second, sent one at a time"
	case Empty:
		return "empty " + s.metric.name + ", from a full queue"
	case Large:
		return "100 KB " + s.metric.name
	case Nested:
		return "100 KB of nested JSON, " + s.metric.name
	case Live:
		return "empty jobs per second, sent while they run"
	case Latency:
		if s.metric.name == Memory().name {
			return "memory at 500 jobs a second, MiB"
		}
		return "latency at 500 jobs a second, " + s.metric.name
	case BatchOptions:
		return "one job of a batch, " + s.metric.name
	case OneSend, SendOptions:
		return "one send, " + s.metric.name
	case Wait:
		return "send and wait, " + s.metric.name
	case Disk:
		return s.metric.name
	case Steps:
		return "jobs of five steps per second"
	case StepLatency:
		return "latency of a job of five steps, " + s.metric.name
	case Send:
		return "jobs sent per second"
	case Features:
		return "messages per second"
	}
	return grouped(s.column) + " sleeping jobs: " + s.metric.name
}
