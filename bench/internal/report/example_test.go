package report_test

import (
	"fmt"

	"github.com/magne-actors/magne-actors/bench/internal/report"
)

func invented() *report.Report {
	return &report.Report{
		Targets: []report.Target{{Name: "a", Label: "Ours"}, {Name: "b", Label: "B & B", Against: "a"}, {Name: "c", Label: "C", Against: "a"}},
		Ratios: []report.Ratio{
			{Work: report.Empty, Metric: report.Rate(), Ours: "a", Others: []string{"c", "b"}, Summary: true},
			{Work: report.Large, Metric: report.Rate(), Ours: "a", Others: []string{"b"}},
		},
		Runs: []report.Run{
			{Work: report.Empty, System: "a", N: 10, Done: 10, TasksPerS: 91_234, CPUMicros: 5, ServerMicros: 30, PSSMiB: 20},
			{Work: report.Empty, System: "a", N: 20, Done: 20, TasksPerS: 108_766, CPUMicros: 7, ServerMicros: 30, PSSMiB: 20},
			{Work: report.Empty, System: "b", N: 10, Done: 10, TasksPerS: 999.9, CPUMicros: 5.5, ServerMicros: 40, PSSMiB: 12},
			{Work: report.Empty, System: "c", N: 10, Missing: "Redis"},
			{Work: report.Sleep, System: "a", N: 100, Done: 100, Seconds: 10.1, CPUMicros: 30, PSSMiB: 25},
			{Work: report.Sleep, System: "b", N: 100, Done: 42, Seconds: 60},
		},
	}
}

func ExampleReport_Tables() {
	fmt.Print(invented().Tables())
	// Output:
	// ### Empty jobs
	//
	// | | jobs per second | CPU per job, µs | memory, MiB | CPU per job in the broker and the database, µs | runs |
	// |---|--:|--:|--:|--:|--:|
	// | **Ours** | 100,000 (91,200–109,000) | 6.00 (5.00–7.00) | 20.0 | 30.0 | 2 |
	// | B & B | 1,000 | 5.50 | 12.0 | 40.0 | 1 |
	//
	// Ahead of the magne-actors row above them: B & B (memory).
	//
	// ### 100 sleeping jobs
	//
	// | | seconds | CPU per job, µs | memory, MiB | runs |
	// |---|--:|--:|--:|--:|
	// | **Ours** | 10.1 | 30.0 | 25.0 | 1 |
	// | B & B | 42 done in 60 s | 42 done in 60 s | 42 done in 60 s | 0 |
	//
	// ### Ratios
	//
	// | what is measured | magne-actors | median | compared with | median | ratio | runs |
	// |---|---|--:|---|--:|--:|--:|
	// | empty jobs per second, from a full queue | Ours | 100,000 | B & B | 1,000 | **100** | 1–2 |
	//
	// Not measured: C (Redis is not installed).
}
