package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Target describes a measured task queue, which is one row of the tables.
type Target struct {
	Name, Label string
	About       string // description of its configuration, in Markdown
	Against     string // name of the magne-actors target to compare it with; empty for magne-actors itself
	Messages    int    // in the Features workload, how many messages a job counts as

	// RedisDefault is set if the target's Redis syncs every write. It names the target that has Redis's
	// faster default, without which this one is not published.
	RedisDefault string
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
	Targets  []Target
	Runs     []Run
	Ratios   []Ratio
	Headline []string // the names of the targets in the first table of docs/benchmarks.md
}

// section is a table with its heading.
type section struct {
	title, about string
	columns      []series
	plot         string // base name of the plot's file; empty for no plot
	panels       []series
}

func (r *Report) sections() []section {
	plain := func(title, about, work string, column int, metrics ...Metric) section {
		s := section{title: title, about: about, plot: work}
		for _, m := range metrics {
			s.columns = append(s.columns, series{m.name, work, column, m})
		}
		s.columns = r.recorded(s.columns)
		s.panels = s.columns[:min(3, len(s.columns))]
		return s
	}
	all := []section{
		plain("Jobs of 5 to 50 ms, equal concurrency", "Python runs 16 jobs at a time, and Node.js and Go run 100.", IO, 0, Rate(), utilization(), totalMemory(), anonymousMemory(), Memory(), CPU(), serverCPU()),
		plain("Jobs of 5 to 50 ms, default settings", "", IODefault, 0, Rate(), utilization(), totalMemory(), anonymousMemory(), Memory()),
		plain("Jobs of 5 to 50 ms, servers 5 ms away", "A proxy adds 5 ms to each round trip between the workers and their broker or database.", Distant, 0, Rate(), utilization(), totalMemory(), anonymousMemory(), Memory(), CPU(), serverCPU()),
		plain("Jobs of 5 to 50 ms, beside a busy core", "Another program runs an endless loop meanwhile.", BusyCore, 0, Rate(), utilization(), CPU(), serverCPU()),
		plain("Empty jobs", "The jobs are in the queue before the workers start.", Empty, 0, Rate(), CPU(), Memory(), serverCPU()),
		plain("Jobs with 100 KB of arguments", "", Large, 0, Rate(), CPU(), Memory()),
		plain("Empty jobs that are sent while they run", "This is the most that a system sustains if the sender shares its cores.", Live, 0, Rate(), CPU(), serverCPU(), Memory(), offered()),
		plain("Empty jobs that 64 goroutines send one at a time", "", LiveSingle, 0, Rate(), CPU(), serverCPU(), Memory()),
		plain("Latency at 500 jobs a second",
			"A quorum queue, Redis with fsync and the databases write a job to disk before they deliver it. A classic queue, the embedded broker and Redis without persistence do not.",
			Latency, 0, P50(), P99(), totalMemory(), anonymousMemory(), Memory(), offered()),
		plain("One send after another", "", OneSend, 0, Mean(), P50(), P99(), CPU()),
		plain("Send and then wait for the result", "", Wait, 0, Mean(), P50(), P99()),
		plain("One call after another", "", Call, 0, Mean(), P50(), P99()),
		plain("Options of single sends", "", SendOptions, 0, Mean(), P50(), TotalCPU(), senderCPU()),
		plain("Options of batches", "The time is that of a batch, divided by its 200 jobs.", BatchOptions, 0, Mean(), TotalCPU(), senderCPU(), Memory()),
		plain("Disk writes at 10 jobs a second", "", Disk, 0, Written()),
		plain("An idle system", "", Idle, 0, wakeUps()),
		plain("Jobs with 100 KB of nested JSON", "", Nested, 0, Rate(), CPU(), Memory()),
		plain("A new process for each job", "The CPU time is that of the instance, without the jobs' processes.", Oneshot, 0, Rate(), CPU(), Memory()),
		plain("Jobs of five steps", "", Steps, 0, Rate(), CPU(), serverCPU()),
		plain("Latency of a single job of five steps", "This is the time from sending the job until its last step has been recorded.", StepLatency, 0, P50(), P99()),
		plain("Sending jobs", "", Send, 0, Rate(), CPU()),
		plain("Features", "A call is one job here, and a chain is one job for each step. CPU and memory are the worker's.", Features, 0, Rate(), CPU(), Memory()),
	}
	all[5].plot = ""
	all[7].panels = all[7].panels[:2]
	for _, n := range r.sleepSizes() {
		s := plain(grouped(n)+" sleeping jobs", "All jobs can run at once, except with a fixed number of processes or threads. *Not run* means that the total sleep time, divided by the system's concurrency, exceeds the time limit of a run.",
			Sleep, n, Seconds(), CPU(), Memory())
		s.plot = fmt.Sprint(Sleep, "-", n)
		all = append(all, s)
	}
	return all
}

// sleepSizes returns the job counts of the Sleep runs, in ascending order.
func (r *Report) sleepSizes() (sizes []int) {
	for _, run := range r.Runs {
		if run.Work == Sleep && run.Missing == "" {
			sizes = append(sizes, run.N)
		}
	}
	slices.Sort(sizes)
	return slices.Compact(sizes)
}

// mostSleepers returns the largest job count of a Sleep run, or 0 if there is none.
func (r *Report) mostSleepers() int { return slices.Max(append(r.sleepSizes(), 0)) }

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
	return b.String() + r.ratioTable(r.Ratios) + r.absent()
}

func (r *Report) table(columns []series) string {
	var b strings.Builder
	b.WriteString("| |")
	for _, s := range columns {
		b.WriteString(" " + s.title + " |")
	}
	b.WriteString(" runs |")
	alignment := "|---|" + strings.Repeat("--:|", len(columns)+1)
	mixed := r.mixesMachines(columns)
	if mixed {
		b.WriteString(" machine |")
		alignment += "---|"
	}
	b.WriteString("\n" + alignment + "\n")
	for _, target := range r.present(columns) {
		cells := []string{target.rowLabel()}
		var counts []int
		for _, s := range columns {
			c := r.cell(s, target.Name)
			cells = append(cells, cmp.Or(c.String(), "–"))
			counts = append(counts, c.runs)
		}
		cells = append(cells, runCounts(counts))
		if mixed {
			cells = append(cells, r.machineOf(columns[0].work, target))
		}
		fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | "))
	}
	return withNotes(b.String()) + r.ahead(columns)
}

// runCounts returns the number of runs behind a row's figures, or that of each cell if they differ.
func runCounts(counts []int) string {
	most := slices.Max(counts)
	if !slices.ContainsFunc(counts, func(n int) bool { return n != 0 && n != most }) {
		return strconv.Itoa(most)
	}
	var texts []string
	for _, n := range counts {
		texts = append(texts, strconv.Itoa(n))
	}
	return strings.Join(texts, ", ")
}

func (r *Report) machineOf(work string, target Target) string {
	return r.of(work).distinct(func(run Run) []string { return only(run.System == target.Name && run.Done > 0, run.Machine) })
}

// mixesMachines reports whether the rows of a table ran on different machines.
func (r *Report) mixesMachines(columns []series) bool {
	work := columns[0].work
	return slices.ContainsFunc(r.present(columns), func(target Target) bool {
		machine := r.machineOf(work, target)
		return machine != "" && machine != r.of(work).machines()
	})
}

// withNotes ends a table with an empty line, and with the explanation of its marks.
func withNotes(table string) string {
	if strings.Contains(table, "†") {
		return table + "\n" + behindNote
	}
	return table + "\n"
}

// ahead returns a sentence naming the other task queues that beat the corresponding magne-actors
// target, or "" if none does.
func (r *Report) ahead(columns []series) string {
	var peers []string
	rows := r.present(columns)
	above := "" // the last row of magne-actors
	for _, target := range rows {
		ours := target.Against
		if ours == "" {
			above = target.Name
			continue
		}
		if !slices.Contains(rows, r.target(ours)) {
			ours = above
		}
		var where []string
		for _, s := range columns {
			if r.cell(s, target.Name).beats(r.cell(s, ours), s.metric) {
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
	b.WriteString("## How each system was set up\n\n| system | setup | commands |\n|---|---|---|\n")
	for _, target := range r.Targets {
		if commands := r.commands(target); commands != "" {
			fmt.Fprintf(&b, "| %s | %s | %s |\n", target.Label, target.About, commands)
		}
	}
	return b.String()
}

// commands lists a target's command lines, each with the workloads that used it.
func (r *Report) commands(target Target) string {
	works := map[string][]string{} // by command
	for _, run := range r.Runs {
		if run.System != target.Name || run.Done == 0 {
			continue
		}
		command := "`" + run.Command + "`"
		if run.Copies > 1 {
			command = fmt.Sprint(run.Copies, " × ", command)
		}
		if !slices.Contains(works[command], run.Work) {
			works[command] = append(works[command], run.Work)
		}
	}
	var parts []string
	for _, command := range slices.Sorted(maps.Keys(works)) {
		parts = append(parts, fmt.Sprintf("%s (%s)", command, strings.Join(works[command], ", ")))
	}
	return strings.Join(parts, "; ")
}
