package report_test

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/magne-actors/magne-actors/bench/internal/report"
)

const document = "before\n<!-- made by go run ./bench report -->\nstale\n<!-- end of the report -->\nafter\n"

// documents makes a repository, and a function that reads its files.
func documents(t *testing.T, readme string) (root string, read func(string) string) {
	t.Helper()
	root = t.TempDir()
	if err := os.CopyFS(root, fstest.MapFS{"README.md": {Data: []byte(readme)}, "docs/benchmarks.md": {Data: []byte(document)}}); err != nil {
		t.Fatal(err)
	}
	return root, func(name string) string {
		text, _ := os.ReadFile(filepath.Join(root, name))
		return string(text)
	}
}

// publishable returns a report with a headline, and with five runs of each measurement.
func publishable() *report.Report {
	r := invented()
	r.Headline = []string{"a", "b"}
	for system, rate := range map[string]float64{"a": 5000, "b": 50} {
		r.Runs = append(r.Runs,
			report.Run{Work: report.IO, System: system, N: 10, Done: 10, TasksPerS: rate, TotalMiB: 150, Concurrency: 2000, Command: "work fast", Copies: 2},
			report.Run{Work: report.IODefault, System: system, N: 10, Done: 10, TasksPerS: 70})
	}
	r.Runs = slices.Repeat(r.Runs, report.LeastRuns)
	return r
}

func TestPublish(t *testing.T) {
	root, read := documents(t, document)
	for range 2 {
		if err := publishable().Publish(root); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"README.md", "docs/benchmarks.md"} {
		if got := read(name); !strings.HasPrefix(got, "before\n") || !strings.HasSuffix(got, "after\n") || strings.Contains(got, "stale") {
			t.Errorf("%s: want the old report replaced and the rest kept:\n%s", name, got)
		}
	}
	for name, plot := range map[string]string{"docs/benchmarks.md": "benchmarks/headline.svg", "bench/results/compare.md": "plots/empty.svg"} {
		if got := read(name); strings.Count(got, plot) != 1 {
			t.Errorf("%s: want %s once:\n%s", name, plot, got)
		}
		var svg struct {
			Rects []struct {
				Width string `xml:"width,attr"`
			} `xml:"rect"`
		}
		if err := xml.Unmarshal([]byte(read(filepath.Join(filepath.Dir(name), plot))), &svg); err != nil {
			t.Fatalf("%s: %v", plot, err)
		}
		if r := svg.Rects; len(r) < 3 || len(r[1].Width) != 3 || len(r[2].Width) != 1 {
			t.Errorf("%s: got %v, want the page, a long bar and a hundredth of it", plot, r)
		}
	}
}

func TestPublishedTables(t *testing.T) {
	root, read := documents(t, document)
	r := publishable()
	for i := range r.Runs {
		r.Runs[i].Build = "abc1234"
	}
	if err := r.Publish(root); err != nil {
		t.Fatal(err)
	}
	for name, wants := range map[string][]string{
		"README.md":                {"| **Ours** | 2,000 | 5,000 | 150 | 70.0 |\n\n<!-- end"},
		"docs/benchmarks.md":       {"`go run ./bench compare` on ", "| **Ours** | 2,000 | 5,000 |", "| B & B | 2,000 | 50.0 |", "**100**"},
		"bench/results/compare.md": {"commit `abc1234`", "100,000 (91,200–109,000)", "2 × `work fast` (io)"},
	} {
		for _, want := range wants {
			if got := read(name); !strings.Contains(got, want) {
				t.Errorf("%s lacks %q:\n%s", name, want, got)
			}
		}
	}
}

func TestPublishLeavesOutFiguresWithTooFewRuns(t *testing.T) {
	root, read := documents(t, document)
	r := publishable()
	for range report.LeastRuns - 1 {
		r.Runs = append(r.Runs, report.Run{Work: report.Empty, System: "c", N: 10, Done: 10, TasksPerS: 77_700})
	}
	if err := r.Publish(root); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"docs/benchmarks.md", "bench/results/compare.md", "bench/results/plots/empty.svg"} {
		if got := read(name); got == "" || strings.Contains(got, "77,700") {
			t.Errorf("%s: want a file without the figure 77,700:\n%s", name, got)
		}
	}
	want := "fewer than 5 runs finished: `empty` on `c`, `sleep` on `b`."
	if got := read("docs/benchmarks.md"); !strings.Contains(got, want) {
		t.Errorf("got\n%s\nwant %s", got, want)
	}
}

func TestPublishRefusesAnIncompleteHeadline(t *testing.T) {
	root, _ := documents(t, document)
	r := publishable()
	last := &r.Runs[len(r.Runs)-1]
	last.Done--
	want := "but io-default on " + last.System + " has 4:"
	if err := r.Publish(root); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func TestRatiosUseTheBestOtherTargetAndCountMessages(t *testing.T) {
	r := &report.Report{
		Targets: []report.Target{{Name: "a", Label: "A", Messages: 2}, {Name: "b", Label: "B"}, {Name: "c", Label: "C"}, {Name: "d", Label: "D"}},
		Ratios: []report.Ratio{
			{Work: report.Features, Metric: report.Rate(), Ours: "a", Others: []string{"b", "c"}},
			{Work: report.Sleep, Metric: report.Memory(), Ours: "d", Others: []string{"b", "c"}},
		},
	}
	for system, v := range map[string]float64{"a": 100, "b": 200, "c": 400, "d": 300} {
		r.Runs = append(r.Runs,
			report.Run{Work: report.Features, System: system, N: 10, Done: 10, TasksPerS: v},
			report.Run{Work: report.Sleep, System: system, N: 10, Done: 10, PSSMiB: v})
	}
	want := "| messages per second | A | 200 | C | 400 | **0.50** | 1 |\n| 10 sleeping jobs: memory, MiB | D | 300 | B | 200 | **1.50** | 1 |\n"
	if got := r.Tables(); !strings.Contains(got, want) {
		t.Errorf("got\n%s\nwant the rows\n%s", got, want)
	}
}

func TestLatencyIsMarkedIfTheSenderFellBehind(t *testing.T) {
	for offered, want := range map[float64]int{990: 0, 900: 6} { // five cells and the note
		r := invented()
		r.Runs = []report.Run{{Work: report.Latency, System: "a", N: 10, Done: 10, IntendedPerS: 1000, OfferedPerS: offered}}
		if got := r.Tables(); strings.Count(got, "†") != want {
			t.Errorf("%v of 1000 jobs a second: want %d marks:\n%s", offered, want, got)
		}
	}
}

func TestPublishRefusesSeveralBuilds(t *testing.T) {
	root, _ := documents(t, document)
	r := publishable()
	r.Runs[0].Build = "abc1234"
	if err := r.Publish(root); err == nil || !strings.Contains(err.Error(), "several builds (abc1234, unknown)") {
		t.Errorf("got %v, want an error that names both builds", err)
	}
}

func TestPublishNamesTheBuildOfEachWorkload(t *testing.T) {
	root, read := documents(t, document)
	r := publishable()
	for i, run := range r.Runs {
		r.Runs[i].Build, r.Runs[i].Machine = "build-"+run.Work, "a laptop"
	}
	if err := r.Publish(root); err != nil {
		t.Fatal(err)
	}
	want := "for `empty` at commit `build-empty`, on a laptop; for `io-default` at commit `build-io-default`, on a laptop;"
	if got := read("bench/results/compare.md"); !strings.Contains(got, want) {
		t.Errorf("got\n%s\nwant %s", got, want)
	}
}

func TestPublishWritesAllOrNothing(t *testing.T) {
	root, read := documents(t, "no marks\n")
	if err := publishable().Publish(root); err == nil || !strings.Contains(err.Error(), "README.md lacks the markers") {
		t.Errorf("got %v, want that README.md lacks the markers", err)
	}
	if read("docs/benchmarks.md") != document || read("bench/results/compare.md") != "" {
		t.Error("something was written")
	}
}

func TestReadNamesATornLine(t *testing.T) {
	file := filepath.Join(t.TempDir(), "runs.jsonl")
	if err := os.WriteFile(file, []byte(`{"processes":1}`+"\n"+`{"proc`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := report.Read(file); err == nil || !strings.Contains(err.Error(), "runs.jsonl:2") {
		t.Errorf("got %v, want line 2", err)
	}
}

func TestRatioHasTheSpreadOfItsRounds(t *testing.T) {
	r := invented()
	r.Runs = nil
	for _, rates := range [][2]float64{{100, 50}, {300, 100}, {200, 400}} {
		r.Runs = append(r.Runs,
			report.Run{Work: report.Empty, System: "a", N: 10, Done: 10, TasksPerS: rates[0]},
			report.Run{Work: report.Empty, System: "b", N: 10, Done: 10, TasksPerS: rates[1]})
	}
	want := "| **2.00** (0.50–3.00) | 3 |"
	if got := r.Tables(); !strings.Contains(got, want) {
		t.Errorf("got\n%s\nwant %s", got, want)
	}
}

func TestRedisWithFsyncIsPublishedOnlyBesideItsDefault(t *testing.T) {
	for runs, want := range map[int]bool{report.LeastRuns - 1: false, report.LeastRuns: true} {
		root, read := documents(t, document)
		r := publishable()
		r.Targets = append(r.Targets, report.Target{Name: "fsync", RedisDefault: "default"}, report.Target{Name: "default"})
		r.Ratios = []report.Ratio{{Work: report.Empty, Metric: report.Rate(), Ours: "a", Others: []string{"fsync"}, Summary: true}}
		for range report.LeastRuns {
			r.Runs = append(r.Runs, report.Run{Work: report.Empty, System: "fsync", N: 10, Done: 10, TasksPerS: 1110})
		}
		for range runs {
			r.Runs = append(r.Runs, report.Run{Work: report.Empty, System: "default", N: 10, Done: 10, TasksPerS: 7770})
		}
		if err := r.Publish(root); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"docs/benchmarks.md", "bench/results/compare.md"} {
			if got := read(name); strings.Contains(got, "1,110") != want || strings.Contains(got, "7,770") != want {
				t.Errorf("%s after %d runs without fsync: want both figures shown to be %v:\n%s", name, runs, want, got)
			}
		}
	}
}

func TestATableOfSeveralMachinesNamesTheMachineOfEachRow(t *testing.T) {
	r := invented()
	for i, run := range r.Runs {
		r.Runs[i].Machine = "machine of " + run.System
	}
	got := r.Tables()
	for _, want := range []string{"| runs | machine |", "| 30.0 | 2 | machine of a |", "| 40.0 | 1 | machine of b |"} {
		if !strings.Contains(got, want) {
			t.Errorf("got tables without %q:\n%s", want, got)
		}
	}
}

func TestAnonymousMemoryIsPublishedWhereRunsHaveIt(t *testing.T) {
	root, read := documents(t, document)
	r := publishable()
	if got := r.Tables(); strings.Contains(got, "anonymous") {
		t.Errorf("got a column that no run has:\n%s", got)
	}
	for i, run := range r.Runs {
		if run.Work == report.IO && run.System == "a" {
			r.Runs[i].AnonymousMiB = 40
		}
	}
	if err := r.Publish(root); err != nil {
		t.Fatal(err)
	}
	for name, wants := range map[string][]string{
		"docs/benchmarks.md":       {"| memory with servers, MiB | of which anonymous |", "| 150 | 40.0 | 70.0 |", "| 150 | – | 70.0 |"},
		"bench/results/compare.md": {"| memory with servers, MiB | anonymous memory with servers, MiB |", "| 150 | 40.0 |", "| 150 | – |"},
	} {
		for _, want := range wants {
			if got := read(name); !strings.Contains(got, want) {
				t.Errorf("%s: want %q:\n%s", name, want, got)
			}
		}
	}
	if got := read("bench/results/compare.md"); strings.Contains(got, "5, 0") {
		t.Errorf("the number of runs counts a figure that was not measured:\n%s", got)
	}
}
