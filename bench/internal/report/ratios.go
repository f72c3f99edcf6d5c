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
}

// ratioTable returns the table of ratios with its heading, or "" if no ratio has both figures.
func (r *Report) ratioTable() string {
	var b strings.Builder
	for _, q := range r.Ratios {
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
		if q.OthersWork != "" {
			other.Label = "its own `" + q.OthersWork + "`"
		}
		if ours > 0 && best > 0 {
			runs := span([]int{r.cell(s, q.Ours).runs, r.cell(theirs, other.Name).runs})
			fmt.Fprintf(&b, "| %s | %s | %s | %s | %s | **%s** | %s |\n", s.question(), r.target(q.Ours).Label, figure(ours), other.Label, figure(best), figure(ours/best), runs)
		}
	}
	if b.Len() == 0 {
		return ""
	}
	return "### Ratios\n\n| what is measured | magne-actors | median | compared with | median | ratio | runs |\n|---|---|--:|---|--:|--:|--:|\n" + b.String() + "\n"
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
	case Empty:
		return "empty " + s.metric.name + ", from a full queue"
	case Large:
		return "100 KB " + s.metric.name
	case Nested:
		return "100 KB of nested JSON, " + s.metric.name
	case Live:
		return "empty jobs per second, sent while they run"
	case Latency:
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
