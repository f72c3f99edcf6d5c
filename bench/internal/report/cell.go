package report

import (
	"fmt"
	"math"
	"slices"
	"strconv"
)

// metric is one measured quantity of a run, such as throughput.
type metric struct {
	name   string
	of     func(Run) float64
	higher bool // true if higher values are better
}

func rate() metric {
	return metric{"jobs per second", func(r Run) float64 { return r.TasksPerS }, true}
}

func cpu() metric {
	return metric{"CPU per job, µs", func(r Run) float64 { return r.CPUMicros }, false}
}

func memory() metric  { return metric{"memory, MiB", func(r Run) float64 { return r.PSSMiB }, false} }
func seconds() metric { return metric{"seconds", func(r Run) float64 { return r.Seconds }, false} }
func wait() metric    { return metric{"median, ms", func(r Run) float64 { return r.MedianMS }, false} }

func longWait() metric {
	return metric{"95th percentile, ms", func(r Run) float64 { return r.P95MS }, false}
}

// series selects one metric of one workload for all targets. It becomes a table column or a plot
// panel.
type series struct {
	title  string
	work   string
	column int
	metric metric
}

// cell summarizes one target's runs in a series.
type cell struct {
	runs              int // number of finished runs
	median, low, high float64
	failure           string // outcome of a run that did not finish, if any
}

func (r *Report) cell(s series, system string) (c cell) {
	var values []float64
	for _, run := range r.Runs {
		switch {
		case run.Work != s.work || run.System != system || run.Column() != s.column || run.Missing != "":
		case run.Finished():
			values = append(values, s.metric.of(run))
		default:
			c.failure = run.String()
		}
	}
	if n := len(values); n > 0 {
		slices.Sort(values)
		c.runs, c.median, c.low, c.high = n, (values[(n-1)/2]+values[n/2])/2, values[0], values[n-1]
	}
	return c
}

func (c cell) String() string {
	if c.runs == 0 {
		return c.failure
	}
	text := figure(c.median)
	if low, high := figure(c.low), figure(c.high); low != high {
		text += fmt.Sprintf(" (%s–%s)", low, high)
	}
	if c.failure != "" {
		text += "; once " + c.failure
	}
	return text
}

// brief formats only the median, for the summary table.
func (c cell) brief() string {
	switch {
	case c.runs > 0:
		return figure(c.median)
	case c.failure != "":
		return "too slow"
	}
	return "–"
}

// beats reports whether every run of c is more than 2 % better than every run of other.
func (c cell) beats(other cell, m metric) bool {
	switch {
	case c.runs == 0 || other.runs == 0:
		return c.runs > 0 && other.failure != ""
	case m.higher:
		return c.low > 1.02*other.high
	}
	return 1.02*c.high < other.low
}

// figure formats v with three significant digits. More would be noise, since runs already differ in
// the second digit.
func figure(v float64) string {
	switch {
	case v < 9.995:
		return fmt.Sprintf("%.2f", v)
	case v < 99.95:
		return fmt.Sprintf("%.1f", v)
	}
	unit := max(1, math.Pow10(int(math.Log10(v))-2))
	return grouped(int(math.Round(v/unit) * unit))
}

func grouped(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", grouped(n/1000), n%1000)
}

// span formats the range of counts, such as "5" or "3–5".
func span(counts []int) string {
	if len(counts) == 0 {
		return "0"
	}
	if low, high := slices.Min(counts), slices.Max(counts); low != high {
		return fmt.Sprintf("%d–%d", low, high)
	}
	return strconv.Itoa(counts[0])
}
