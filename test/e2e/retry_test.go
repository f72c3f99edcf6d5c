package e2e_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Retries through the binary, with worker processes that write down what they do:
// testdata/retry_worker.py.

var retryTasks = flag.Int("retry.tasks", 400, "tasks of TestRetries; the criterion is 10000")

// flaky is a pool of such workers. Its record is a file.
func flaky(t *testing.T, queue, record, more string) string {
	t.Helper()
	testenv.Program(t, "python3")
	script, err := filepath.Abs("testdata/retry_worker.py")
	if err != nil {
		t.Fatal(err)
	}
	sdk := testenv.File(t, "sdk/python")
	return fmt.Sprintf("p:\n  queue: %s\n  mode: process\n  process:\n    command: [python3, -S, -B, -u, %s]\n    env: {PYTHONPATH: %s, RECORD: %s}\n%s",
		queue, script, sdk, record, instance.Indent(more))
}

// run is one execution of a task, by the record.
type run struct {
	attempt, pid int
	end          string // failed or done; empty: its process died in the middle
}

// recorded are the executions of each task, in their order.
func recorded(t *testing.T, file string) map[int][]run {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	runs := map[int][]run{}
	for line := range strings.Lines(string(text)) {
		if !strings.HasSuffix(line, "\n") { // a read can see part of a write that crosses a page boundary
			break
		}
		var what string
		var n, attempt, pid int
		if _, err := fmt.Sscan(line, &what, &n, &attempt, &pid); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if what == "begin" {
			runs[n] = append(runs[n], run{attempt, pid, ""})
			continue
		}
		for i := range slices.Backward(runs[n]) { // that of this process
			if runs[n][i].pid == pid {
				runs[n][i].end = what
				break
			}
		}
	}
	return runs
}

// TestRetries: every task fails three times and then succeeds, some waits in the
// process and some on the broker, while workers are killed. Each task has done each
// attempt once; an attempt was made again only if its process was killed.
func TestRetries(t *testing.T) {
	instance.OnBoth(t, retries)
}

func retries(t *testing.T, r *instance.Queues) {
	const failures = 3
	n, queue, record := *retryTasks, r.Name(""), filepath.Join(t.TempDir(), "record")
	a := instance.Start(t, instance.Setup{
		URL: r.URL, Pools: flaky(t, queue, record, fmt.Sprintf(
			"workers: 4\nwatermarks: {high: 100}\nmax_lost: 1000\nintensity: 1000\nretry: {max_attempts: %d, initial: 100ms, max: 500ms, retry_on: [ConnectionError]}", failures+1)),
	})
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "[%d, %d]\n", i, failures)
	}
	begun := time.Now()
	instance.CommandIn(t, a.Dir, nil, strings.NewReader(b.String()), "publish", "-c", a.Config, "--queue", queue, "--from", "-", "flaky").Want(t, 0)
	killed := allDone(t, a, record, n, 50)
	a.Empty("p")
	t.Logf("%d tasks in %v, %d processes killed", n, time.Since(begun), len(killed))
	if len(killed) == 0 {
		t.Error("nobody was killed")
	}
	again := 0
	for id, runs := range recorded(t, record) {
		last := map[int]int{} // the process of the last run of each attempt
		for i, run := range runs {
			if before := last[run.attempt]; before != 0 && !killed[before] {
				t.Errorf("task %d: attempt %d was made twice, and nobody has killed process %d: %+v", id, run.attempt, before, runs)
			} else if before != 0 {
				again++
			}
			last[run.attempt] = run.pid
			if i > 0 && run.attempt < runs[i-1].attempt {
				t.Errorf("task %d: attempt %d after %d", id, run.attempt, runs[i-1].attempt)
			}
		}
		if len(last) != failures+1 || runs[len(runs)-1].end != "done" {
			t.Errorf("task %d: %+v", id, runs)
		}
	}
	if got := r.Ready(instance.Dead(queue)); got != 0 {
		t.Errorf("%d dead letters", got)
	}
	t.Logf("%d attempts were made again", again)
	a.Stop()
	if got := r.Ready(queue); got != 0 {
		t.Errorf("%d messages are left", got)
	}
}

// allDone waits until n tasks have succeeded, as long as they make progress. After every share runs it kills
// the process of a running task; 0 means never. It returns the killed processes. With a time interval, no
// process on a busy machine would live long enough for a task.
func allDone(t *testing.T, a *instance.App, record string, n, share int) (killed map[int]bool) {
	t.Helper()
	killed = map[int]bool{}
	for before := 0; ; {
		var done, all int
		testenv.Eventually(t, fmt.Sprintf("%d tasks are done, or more than %d runs are recorded", n, before), func() (bool, any) {
			a.Running()
			done, all = 0, 0
			running := 0 // a process
			for _, runs := range recorded(t, record) {
				all += len(runs)
				if slices.ContainsFunc(runs, func(r run) bool { return r.end == "done" }) {
					done++
				} else if last := runs[len(runs)-1]; last.end == "" && !killed[last.pid] {
					running = last.pid
				}
			}
			if share > 0 && running != 0 && all/share > len(killed) {
				killed[running] = true
				_ = syscall.Kill(running, syscall.SIGKILL) // it may have ended
			}
			return all > before || done == n, fmt.Sprintf("%d runs, %d done", all, done)
		})
		before = all
		if done == n {
			return killed
		}
	}
}

// TestPoison: a message that kills its process among a thousand good ones, 8 at once
// in each process. Those beside it are run once more, and it alone is a dead letter.
func TestPoison(t *testing.T) {
	r, queue := instance.Begin(t)
	record := filepath.Join(t.TempDir(), "record")
	const good = 1000
	pools := flaky(t, queue, record, "workers: 2\nconcurrency: 8\nwatermarks: {high: 50}\nintensity: 100\nretry: {initial: 50ms, max: 100ms}")
	a := instance.Start(t, instance.Setup{URL: r.URL, Pools: strings.Replace(pools, "env: {", `env: {CONCURRENCY: "8", `, 1)})
	var b strings.Builder
	for i := range good {
		fmt.Fprintf(&b, "[%d, 0]\n", i)
	}
	publish := func(in string, words ...string) {
		instance.CommandIn(t, a.Dir, nil, strings.NewReader(in), append([]string{"publish", "-c", a.Config, "--queue", queue}, words...)...).Want(t, 0)
	}
	publish("", "poison")
	publish(b.String(), "--from", "-", "flaky")
	allDone(t, a, record, good, 0)
	r.Holds(instance.Dead(queue), 1)
	a.Empty("p")
	runs := recorded(t, record)
	twice := 0
	for id := range good {
		if n := len(runs[id]); n >= 2 && n <= 4 { // among 8, 4 and 2 tasks, and alone
			twice++
		} else if n != 1 {
			t.Errorf("task %d has run %d times", id, n)
		}
	}
	if n := len(runs[-1]); n < 3 || n > 5 || twice > 7 {
		t.Errorf("the poison has run %d times, want 3 (max_lost) and up to 2 more in smaller groups; %d good tasks again, want at most 7, its neighbours", len(runs[-1]), twice)
	}
	instance.Contains(t, a.Look(0, "events", "--type", "quarantined", "--type", "convicted"), "runs alone in p/", "its worker died 3 times, the last time with nothing else in it")
	shown := dlqOf(t, r, "show", queue).Want(t, 0).Stdout
	instance.Contains(t, shown, "worker_lost", "poison", "SIGSEGV", "about to touch what is not there")
	a.Healthy()
	a.Stop()
}

// The kind of error that a worker reports decides about the retry. A soft timeout appears as a timeout in the
// dead letter, and a snooze uses no attempt.
func TestKindsAndSnoozes(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		queue, record := r.Name(""), filepath.Join(t.TempDir(), "record")
		a := instance.Start(t, instance.Setup{URL: r.URL, Pools: flaky(t, queue, record, `workers: 2
timeout: {soft: 1s, hard: 60s}
retry: {max_attempts: 2, initial: 1ms, max: 1ms, discard_on: [Lim*], max_snoozes: 5, tasks: {slow: {max_attempts: 1}}}
`)})
		for _, words := range []string{"limited", "slow", "late 1 5", "late 2 6"} {
			a.PublishTo(queue, 1, strings.Fields(words)...)
		}
		want := map[string]string{"limited": "discarded Limited 1", "slow": "timeout timeout 1", "late": "max_snoozes error 1"}
		for _, d := range r.Take(instance.Dead(queue), 3) {
			got := fmt.Sprint(d.Headers["x-reason"], " ", d.Headers["x-error-kind"], " ", d.Headers["x-attempt"])
			if want[d.Type] != got {
				t.Errorf("%s: %s, want %s (%v)", d.Type, got, want[d.Type], d.Headers["x-error"])
			}
		}
		testenv.Eventually(t, "the task that was put off five times is done", func() (bool, any) {
			runs := recorded(t, record)[1] // between them it may wait on the broker
			return len(runs) > 0 && runs[len(runs)-1].end == "done", runs
		})
		a.Empty("p")
		runs := recorded(t, record)
		if len(runs[1]) != 6 || runs[1][5].end != "done" || runs[1][5].attempt != 1 || len(runs[2]) != 6 {
			t.Errorf("put off 5 times: %+v\nand 6 times: %+v", runs[1], runs[2])
		}
		a.Stop()
	})
}

// TestALongWait is spent on the broker: it takes no room in the pool, and goes on when
// magne-actors is killed.
func TestALongWait(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		queue := r.Name("")
		s := instance.Setup{URL: r.URL, Pools: fmt.Sprintf(
			"p: {queue: %s, retry: {max_attempts: 2, initial: 10s, max: 10s, jitter: 0}, tasks: {boom: {builtin: fail}}}", queue)}
		a := instance.Start(t, s)
		begun := time.Now()
		a.PublishTo(queue, 1, "boom")
		a.Settled("p", 1)
		r.Holds(queue, 0)
		a.Kill()
		a.Again(t, s)
		d := r.Take(instance.Dead(queue), 1)[0]
		if took := time.Since(begun); d.Headers["x-attempt"] != int64(2) || d.Headers["x-death"] != nil || took < 10*time.Second {
			t.Errorf("after %v: %v", took, d.Headers)
		}
		a.Healthy()
		a.Stop()
	})
}
