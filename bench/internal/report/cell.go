package report

import (
	"fmt"
	"math"
	"slices"
	"strconv"
)

// Metric is one measured quantity of a run, such as throughput.
type Metric struct {
	name   string
	of     func(Run) float64
	better int // higher, lower or neither
}

const (
	lower = iota - 1
	neither
	higher
)

// Rate is the throughput.
func Rate() Metric {
	return Metric{"jobs per second", func(r Run) float64 { return r.TasksPerS }, higher}
}

// Memory is the peak memory of all the target's processes.
func Memory() Metric { return Metric{"memory, MiB", func(r Run) float64 { return r.PSSMiB }, lower} }

// Seconds is the time from the start of the program until all jobs are done.
func Seconds() Metric { return Metric{"seconds", func(r Run) float64 { return r.Seconds }, lower} }

func serverCPU() Metric {
	return Metric{"CPU per job in the broker and the database, µs", func(r Run) float64 { return r.ServerMicros }, lower}
}

func utilization() Metric {
	return Metric{"share of the possible rate", func(r Run) float64 { return r.Utilization }, higher}
}

// CPU is the CPU time of the target's processes for each job, without the sender and the servers.
func CPU() Metric {
	return Metric{"CPU per job, µs", func(r Run) float64 { return r.CPUMicros }, lower}
}

// TotalCPU is the CPU time of the sender, the workers and the servers for each job.
func TotalCPU() Metric {
	return Metric{"CPU per job in all processes, µs", func(r Run) float64 { return r.SenderMicros + r.CPUMicros + r.ServerMicros }, lower}
}

func senderCPU() Metric {
	return Metric{"CPU per job in the sender, µs", func(r Run) float64 { return r.SenderMicros }, lower}
}

func totalMemory() Metric {
	return Metric{"memory with servers, MiB", func(r Run) float64 { return r.TotalMiB }, lower}
}

func anonymousMemory() Metric {
	return Metric{"anonymous memory with servers, MiB", func(r Run) float64 { return r.AnonymousMiB }, lower}
}

// isOptional reports whether a finished run can lack the metric.
func (m Metric) isOptional() bool { return m.name == anonymousMemory().name }

// Written is the amount of data that is written to disk for each job.
func Written() Metric {
	return Metric{"written to disk per job, KB", func(r Run) float64 { return r.WrittenKB }, lower}
}

func wakeUps() Metric {
	return Metric{"idle wake-ups per second", func(r Run) float64 { return r.WakeUpsPerS }, lower}
}

// Mean is the mean time of an operation.
func Mean() Metric { return Metric{"mean, ms", func(r Run) float64 { return r.MeanMS }, lower} }

// P50 is the median latency.
func P50() Metric { return Metric{"p50, ms", func(r Run) float64 { return r.MedianMS }, lower} }

// P99 is the 99th percentile of the latency.
func P99() Metric { return Metric{"p99, ms", func(r Run) float64 { return r.P99MS }, lower} }

func offered() Metric {
	return Metric{"offered jobs per second", func(r Run) float64 { return r.OfferedPerS }, neither}
}

// series selects one metric of one workload for all targets. It becomes a table column or a plot
// panel.
type series struct {
	title  string
	work   string
	column int
	metric Metric
}

// cell summarizes one target's runs in a series.
type cell struct {
	runs              int // number of finished runs
	median, low, high float64
	failure           string // outcome of a run that did not finish, if any
	behind            bool   // whether the sender missed its rate in at least half of the runs
}

func (r *Report) cell(s series, system string) (c cell) {
	var values []float64
	behind := 0
	for _, run := range r.Runs {
		switch {
		case run.Work != s.work || run.System != system || run.Column() != s.column || run.Missing != "":
		case s.metric.isOptional() && s.metric.of(run) == 0:
		case run.Finished():
			values = append(values, s.metric.of(run))
			if run.senderBehind() {
				behind++
			}
		default:
			c.failure = run.String()
		}
	}
	if n := len(values); n > 0 {
		slices.Sort(values)
		c.runs = n
		c.median = (values[(n-1)/2] + values[n/2]) / 2
		c.low = values[0]
		c.high = values[n-1]
		c.behind = 2*behind >= n
	}
	return c
}

// recorded returns the columns without the optional ones that no run has.
func (r *Report) recorded(columns []series) []series {
	return slices.DeleteFunc(slices.Clone(columns), func(s series) bool {
		return s.metric.isOptional() && len(r.present([]series{s})) == 0
	})
}

func (c cell) String() string {
	if c.runs == 0 {
		return c.failure
	}
	text := c.brief()
	if low, high := figure(c.low), figure(c.high); low != high {
		text += fmt.Sprintf(" (%s–%s)", low, high)
	}
	if c.failure != "" {
		text += "; once " + c.failure
	}
	return text
}

const behindNote = "† The sender could not keep up the intended rate on the shared cores, and the latency includes its backlog.\n\n"

// brief formats only the median.
func (c cell) brief() string {
	if c.behind {
		return figure(c.median) + " †"
	}
	return figure(c.median)
}

// beats reports whether every run of c is more than 2 % better than every run of other.
func (c cell) beats(other cell, m Metric) bool {
	switch {
	case m.better == neither:
		return false
	case c.runs == 0 || other.runs == 0:
		return c.runs > 0 && other.failure != ""
	case m.better == higher:
		return c.low > 1.02*other.high
	}
	return 1.02*c.high < other.low
}

// figure formats v with three significant digits. More would be noise, since runs already differ in
// the second digit.
func figure(v float64) string {
	switch {
	case v > 0 && v < 0.0995:
		return fmt.Sprintf("%.3f", v)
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
