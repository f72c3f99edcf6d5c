package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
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

func TestCompareResumesWhereItStopped(t *testing.T) {
	testenv.Extended(t)
	t.Parallel()
	file, common := filepath.Join(t.TempDir(), "runs.jsonl"), " -n 10 -url "+testenv.RabbitMQ(t)
	compared(t, file, "-only magne-go -work empty,live,latency -runs 1"+common)
	var got []string
	for _, r := range compared(t, file, "-only magne-go,bare -work empty -other-runs 2"+common) {
		got = append(got, r.Work+" "+r.System)
		if r.Done != 10 || r.TasksPerS+r.MedianMS <= 0 || r.PSSMiB <= 0 || r.Broker == "" {
			t.Errorf("a figure is missing: %#v", r)
		}
	}
	if diff := cmp.Diff([]string{"empty magne-go", "live magne-go", "latency magne-go", "empty bare", "empty bare", "empty magne-go"}, got); diff != "" {
		t.Errorf("runs (-want +got):\n%s", diff)
	}
}

// These targets share one test, because building the programs takes most
// of the time.
func TestCompareRunsWorkersSendersAndFeatures(t *testing.T) {
	testenv.Extended(t)
	t.Parallel()
	testenv.Program(t, "node")
	if out, err := exec.Command("/usr/bin/python3", "-c", "import celery, pika").CombinedOutput(); err != nil {
		testenv.Missing(t, "python3-celery or python3-pika is missing: %v %s", err, out)
	}
	want := "magne-embedded,magne-node,magne-celery,celery-prefork,python-send-many,go-send,amqp091,calls,chains,magne-python-run"
	var got []string
	for _, r := range compared(t, filepath.Join(t.TempDir(), "runs.jsonl"), "-work empty,send,features,wait -n 50 -runs 1 -only "+want+" -url "+testenv.RabbitMQ(t)) {
		got = append(got, r.System)
		embedded := r.System == "magne-embedded" || r.System == "magne-python-run"
		if r.Done != 50 || r.TasksPerS+r.MeanMS <= 0 || r.PSSMiB <= 0 || (r.Broker == serverEmbedded) != embedded {
			t.Errorf("a figure is missing or wrong: %#v", r)
		}
	}
	if got := strings.Join(got, ","); got != want {
		t.Errorf("got runs of %s, want %s", got, want)
	}
}

func TestCompareMeasuresTheSenderWithOptions(t *testing.T) {
	testenv.Extended(t)
	testenv.Conda(t, "python-new", "python3")
	runs := compared(t, filepath.Join(t.TempDir(), "runs.jsonl"), "-work send-options,batch-options -n 50 -only record-queued-id,unless-pending")
	if len(runs) != 3 {
		t.Errorf("got %d runs, want 3", len(runs))
	}
	for _, r := range runs {
		if r.Done != 50 || r.MeanMS <= 0 || r.SenderMicros <= 0 || r.CPUMicros <= 0 {
			t.Errorf("a figure is missing: %#v", r)
		}
	}
}

func TestCompareRunsOneshotJobs(t *testing.T) {
	testenv.Extended(t)
	runs := compared(t, filepath.Join(t.TempDir(), "runs.jsonl"), "-work oneshot -n 20")
	if len(runs) != 2 {
		t.Errorf("got %d runs, want one with records and one without", len(runs))
	}
	for _, r := range runs {
		if r.Done != 20 || r.TasksPerS <= 0 || r.PSSMiB <= 0 {
			t.Errorf("a figure is missing: %#v", r)
		}
	}
}

func TestBusyLoopRunsUntilTheTrialEnds(t *testing.T) {
	testenv.Program(t, "setsid")
	var l trialRun
	if err := l.keepCoreBusy(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the loop uses CPU time", func() bool {
		used, _ := l.busyLoop.cpu()
		return used > 20*time.Millisecond
	})
	if err := l.cleanups[0](); err != nil || l.busyLoop.check() == nil {
		t.Errorf("got the error %v and the processes %v, want neither", err, l.busyLoop.pids())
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
	return &trial{work: workloads()[i], target: goTargets()[0], n: n, round: 3}
}

func TestCompareDoesNotRepeatWhatWasGivenUp(t *testing.T) {
	runs := []report.Run{
		{Work: report.Sleep, System: "magne-go", N: 100, Missing: "what is there now"},
		{Work: report.Sleep, System: "bare", N: 100, Done: 99},
		{Work: report.Sleep, System: "magne-go", N: 1000, Done: 7},
	}
	for n, want := range map[int]bool{100: true, 1000: false, 5000: false} {
		if got := trialOf(report.Sleep, n).due(runs); got != want {
			t.Errorf("%d tasks: due is %v, want %v", n, got, want)
		}
	}
}

func TestCompareFitsTheSize(t *testing.T) {
	for _, c := range []struct {
		work       string
		rate, want int
	}{{report.Empty, 10, 2000}, {report.Empty, 7000, 14_000}, {report.Empty, 900_000, 100_000}, {report.Large, 7000, 2000}, {report.Send, 13_333, 30_000}, {report.Live, 7000, 21_000}} {
		tr := trialOf(c.work, 0)
		tr.fit([]report.Run{{Work: c.work, System: "magne-go", N: 1, Done: 1, TasksPerS: float64(c.rate)}})
		if tr.n != c.want {
			t.Errorf("%s at %d a second: got %d tasks, want %d", c.work, c.rate, tr.n, c.want)
		}
	}
}

func TestNestedJSON(t *testing.T) {
	if text := nestedJSON(100_000); !json.Valid(text) || len(text)/1000 != 100 {
		t.Errorf("got %d bytes that end with %s, want 100 KB of JSON", len(text), text[len(text)-50:])
	}
}

func TestPlanPutsTheMainTrialsFirst(t *testing.T) {
	for args, want := range map[string][]string{
		"-work empty,live,sleep -runs 2": {
			"live huey 0", "live huey 0", "sleep bare 100000", "empty huey 0", "empty bare 0", "empty asynq 0", "live asynq 0",
			"sleep bare 10000", "sleep asynq 10000",
		},
		"-runs 1 -other-runs 0":               {"live huey 0", "latency huey 1500", "one-send huey 1000"},
		"-work sleep -n 100000 -other-runs 2": {"sleep bare 100000", "sleep asynq 100000", "sleep asynq 100000", "sleep bare 100000"},
	} {
		c := new(comparison)
		if err := c.parse(strings.Fields("-only huey,bare,asynq "+args), io.Discard); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, tr := range c.plan() {
			got = append(got, fmt.Sprint(tr.work.name, " ", tr.target.Name, " ", tr.n))
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", args, diff)
		}
	}
}

func TestDefaultPlanMeasuresWhatTheReportPublishes(t *testing.T) {
	c := new(comparison)
	if err := c.parse(nil, io.Discard); err != nil {
		t.Fatal(err)
	}
	var runs []report.Run
	for _, tr := range c.plan() {
		tr.fit(nil)
		r := tr.record()
		r.Done = r.N
		runs = append(runs, r)
	}
	root := t.TempDir()
	page := &fstest.MapFile{Data: []byte("<!-- made by go run ./bench report -->\n<!-- end of the report -->\n")}
	if err := os.CopyFS(root, fstest.MapFS{"README.md": page, "docs/benchmarks.md": page}); err != nil {
		t.Fatal(err)
	}
	if err := reportOf(runs).Publish(root); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(root, "docs/benchmarks.md"))
	if err != nil || bytes.Contains(text, []byte("Left out")) {
		t.Errorf("want every planned run published, got the error %v and\n%s", err, text)
	}
}

func TestMainSystemsHaveTheConcurrencyOfTheirPeers(t *testing.T) {
	concurrency := map[string]int{}
	for _, c := range targets() {
		tr := trialOf(report.Live, 10)
		tr.target = c
		concurrency[c.Name] = tr.record().Concurrency
	}
	for _, r := range mainRatios(report.Live, report.Rate()) {
		ours := concurrency[r.Ours]
		theirs := concurrency[r.Others[0]]
		if ours == 0 || ours != theirs {
			t.Errorf("%s runs %d jobs at a time and %s runs %d, want the same positive number", r.Ours, ours, r.Others[0], theirs)
		}
	}
}

func TestPlanAndReportNameOnlyExistingTargets(t *testing.T) {
	check := func(work string, names ...string) {
		for _, name := range names {
			if !slices.ContainsFunc(targets(), func(c *target) bool { return c.Name == name && slices.Contains(c.works, work) }) {
				t.Errorf("no target %q runs the workload %s", name, work)
			}
		}
	}
	for work, names := range mainTargets() {
		check(work, names...)
	}
	for _, r := range ratios() {
		check(r.Work, r.Ours)
		check(r.Work, r.Others...)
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
		{Work: report.Latency, Seconds: 1.5, IntendedPerS: 1000, MeanMS: 1062.375, MedianMS: 1000, P99MS: 1498},
		{Work: report.Live, Seconds: 1.5, TasksPerS: 6},
		{Work: report.Sleep, Seconds: 1.5},
	} {
		got := report.Run{Work: want.Work, IntendedPerS: want.IntendedPerS}
		evaluate(&got, ms(0, 1, 2, 500, 3, 4, 5, 6, 7, 8), -1e9)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", want.Work, diff)
		}
	}
}

func TestIOCountsOnlyTheTimeWithAFullQueue(t *testing.T) {
	// One of two slots runs the jobs without a pause, but the second and the last job start late.
	done := make([]int64, 460)
	var now time.Duration
	for i := range done {
		now += ioWait(i)
		if i == 1 || i == len(done)-1 {
			now += time.Minute
		}
		done[i] = int64(now)
	}
	r := report.Run{Work: report.IO, Concurrency: 2}
	evaluate(&r, done, 0)
	if got, want := fmt.Sprintf("%.2f %.3f", r.TasksPerS, r.Utilization), "36.36 0.500"; got != want {
		t.Errorf("got the rate and share %s, want %s", got, want)
	}
}

func TestIOTargetsHaveTheConcurrencyOfTheirPeers(t *testing.T) {
	concurrency := map[string]int{}
	for _, c := range ioTargets() {
		concurrency[c.Name] = c.tuned.processes * c.tuned.slots
		if c.Against != "" && concurrency[c.Name] != concurrency[c.Against] {
			t.Errorf("%s and %s differ in concurrency: %v", c.Name, c.Against, concurrency)
		}
	}
}

func TestCompareFillsTheQueueOfAProgramThatContainsTheBroker(t *testing.T) {
	testenv.Extended(t)
	runs := compared(t, filepath.Join(t.TempDir(), "runs.jsonl"), "-work io -n 20 -runs 1 -only io-go")
	if len(runs) != 1 || runs[0].Done != 20 || runs[0].Utilization <= 0 || runs[0].TotalMiB <= 0 {
		t.Fatalf("want one run with all figures, got %#v", runs)
	}
	if r := runs[0]; r.AnonymousMiB <= 0 || r.AnonymousMiB >= r.TotalMiB {
		t.Errorf("got %v MiB of anonymous memory, want a part of the total of %v MiB", r.AnonymousMiB, r.TotalMiB)
	}
}

func TestOnlyRunWithAProgramGetsAPortForTheWebUI(t *testing.T) {
	v := &environment{programs: map[string]string{"magne-actors": "magne-actors"}}
	for line, want := range map[string]bool{
		"CONCURRENCY=8 magne-actors run tasks:worker": true,
		"magne-actors run -c records.yaml":            false,
		"magne-actors pause work":                     false,
	} {
		cmd, err := v.command(t.Context(), line, nil)
		if err != nil {
			t.Fatal(err)
		}
		got := slices.ContainsFunc(cmd.Env, func(e string) bool { return strings.HasPrefix(e, "MAGNE_CONTROL_WEB_LISTEN=") })
		if got != want {
			t.Errorf("%s: having an address is %v, want %v", line, got, want)
		}
	}
}
