package main

import (
	"bytes"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/bench/internal/report"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// compared runs the compare command and returns the runs in its results file.
func compared(t *testing.T, file, args string) []report.Run {
	t.Helper()
	var output bytes.Buffer
	if code := run(t.Context(), append([]string{compareArg, "-results", file}, strings.Fields(args)...), io.Discard, &output); code != exitOK {
		t.Fatalf("exit status %d, want 0:\n%s", code, &output)
	}
	runs, err := report.Read(file)
	if err != nil {
		t.Fatal(err)
	}
	return runs
}

func TestCompareGoesOnWhereItStopped(t *testing.T) {
	testenv.Slow(t)
	file, common := filepath.Join(t.TempDir(), "runs.jsonl"), " -n 10 -url "+testenv.RabbitMQ(t)
	compared(t, file, "-only magne-go -work empty,start -runs 1"+common)
	var got []string
	for _, r := range compared(t, file, "-only magne-go,bare -work empty -runs 2"+common) {
		got = append(got, r.Work+" "+r.System)
		if r.Done != 10 || r.TasksPerS+r.MedianMS <= 0 || r.PSSMiB <= 0 || r.Broker == "" {
			t.Errorf("a figure is missing: %#v", r)
		}
	}
	if diff := cmp.Diff([]string{"empty magne-go", "start magne-go", "empty bare", "empty bare", "empty magne-go"}, got); diff != "" {
		t.Errorf("runs (-want +got):\n%s", diff)
	}
}

func TestCompareStartsTheEmbeddedBroker(t *testing.T) {
	testenv.Slow(t)
	runs := compared(t, filepath.Join(t.TempDir(), "runs.jsonl"), "-only magne-embedded -work start -n 10 -runs 1")
	if len(runs) != 1 || runs[0].Done != 10 || runs[0].Broker != serverEmbedded {
		t.Errorf("got %#v, want a run of 10 tasks on %s", runs, serverEmbedded)
	}
}

func TestCompareSaysWhatItDoesNotRun(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	runs := compared(t, filepath.Join(t.TempDir(), "runs.jsonl"), "-only bare,asynq -work sleep -n 1000 -bound 5s")
	if got, want := fmt.Sprint(runs), "[not run: ≥ 10.0 s Redis is not installed]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func trialOf(name string, n int) *trial {
	i := slices.IndexFunc(workloads(), func(w workload) bool { return w.name == name })
	return &trial{work: workloads()[i], target: targets()[0], n: n}
}

func TestCompareDoesNotRepeatWhatWasGivenUp(t *testing.T) {
	runs := []report.Run{
		{Work: report.Sleep, System: "magne-go", N: 100, Missing: "what is there now"},
		{Work: report.Sleep, System: "bare", N: 100, Done: 99},
		{Work: report.Sleep, System: "magne-go", N: 1000, Done: 7},
	}
	for n, want := range map[int]bool{100: true, 1000: false, 5000: false} {
		if got := trialOf(report.Sleep, n).due(runs, 3); got != want {
			t.Errorf("%d tasks: due is %v, want %v", n, got, want)
		}
	}
}

func TestCompareFitsTheSize(t *testing.T) {
	for _, c := range []struct {
		work       string
		rate, want int
	}{{report.Empty, 10, 2000}, {report.Empty, 7000, 14_000}, {report.Empty, 900_000, 100_000}, {report.Large, 7000, 2000}} {
		tr := trialOf(c.work, 0)
		if tr.fit([]report.Run{{Work: c.work, System: "magne-go", N: 1, Done: 1, TasksPerS: float64(c.rate)}}, 2); tr.n != c.want {
			t.Errorf("%s at %d a second: got %d tasks, want %d", c.work, c.rate, tr.n, c.want)
		}
	}
}

func TestCompareRunsOnlyFewSleepersSideBySide(t *testing.T) {
	grouped := map[string]int{}
	for _, w := range workloads() {
		for _, group := range trialGroups(w, targets()[:2], 0, time.Minute) {
			for i := 0; len(group) > 1 && i < len(group); i++ {
				grouped[fmt.Sprint(w.name, group[i].n)]++
			}
		}
	}
	if diff := cmp.Diff(map[string]int{"sleep100": 2, "sleep1000": 2, "processes5000": 12}, grouped); diff != "" {
		t.Errorf("side by side (-want +got):\n%s", diff)
	}
}

func TestCompareEvaluates(t *testing.T) {
	ms := func(times ...int64) []int64 {
		for i := range times {
			times[i] *= 1e6
		}
		return times
	}
	for _, want := range []report.Run{
		{Work: report.Empty, Seconds: 1.5, TasksPerS: 18},
		{Work: report.Start, Seconds: 1.5, MedianMS: 5, P95MS: 500},
		{Work: report.Sleep, Seconds: 1.5},
	} {
		got := report.Run{Work: want.Work}
		evaluate(&got, ms(0, 1, 2, 500, 3, 4, 5, 6, 7, 8), ms(-900, 0, 0, 0, 0, 0, 0, 0, 0, 0), -1e9)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", want.Work, diff)
		}
	}
}
