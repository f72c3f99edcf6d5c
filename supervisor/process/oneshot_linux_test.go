package process_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/internal/stop"
	"github.com/magne-actors/magne-actors/internal/taskcontext"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// logBuffer is a log that a test reads while others write.
type logBuffer struct {
	lines chan string // every record
}

func newLogBuffer() *logBuffer { return &logBuffer{make(chan string, 10000)} }

func (l *logBuffer) Write(b []byte) (int, error) {
	l.lines <- string(b)
	return len(b), nil
}

// records returns what has been logged so far, as maps.
func (l *logBuffer) records(t *testing.T) []map[string]any {
	t.Helper()
	var all []map[string]any
	for {
		select {
		case line := <-l.lines:
			var r map[string]any
			if err := json.Unmarshal([]byte(line), &r); err != nil {
				t.Fatal(err)
			}
			all = append(all, r)
		default:
			return all
		}
	}
}

// await waits for a record with the text.
func (l *logBuffer) await(t *testing.T, text string) {
	t.Helper()
	late := time.After(testenv.Timeout)
	for {
		select {
		case line := <-l.lines:
			if strings.Contains(line, text) {
				return
			}
		case <-late:
			t.Fatalf("the log does not say %q", text)
		}
	}
}

// oneshot returns a Oneshot of a shell script and what it logs, at all levels.
func oneshot(t *testing.T, script string, change ...func(*process.Options)) (*process.Oneshot, *logBuffer) {
	t.Helper()
	host, err := process.NewHost(process.HostOptions{NoGuard: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(host.Close)
	log := newLogBuffer()
	o := process.Options{
		Pool: "mail", Host: host, Spec: process.Spec{Command: []string{"sh", "-c", script}, Env: []string{"PATH=" + os.Getenv("PATH")}},
		Logger: slog.New(slog.NewJSONHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	}
	for _, f := range change {
		f(&o)
	}
	o.Timeout.KillAfter = cmp.Or(o.Timeout.KillAfter, testenv.Timeout)
	return process.NewOneshot(o), log
}

// awaitStart makes a script wait until Run has recorded its PID, because Run closes stdin only after that.
const awaitStart = "read -r _; "

func TestOneshotTask(t *testing.T) {
	dir := t.TempDir()
	s, _ := oneshot(t, `cd `+dir+` && cat >stdin && cat <&3 >about && env >env && ls -l /proc/self/fd >fds`)
	m := &task.Message{
		ID: "m-1", Name: "resize", Queue: "images", Attempt: 2, Redelivered: true, Deadline: time.Now().Add(time.Hour),
		Args: json.RawMessage(`["a b.png",640]`), Kwargs: json.RawMessage(`{"crop":true}`),
		Headers: map[string]string{"trace-id": "x=1\ny", "Trace_ID": "first", "nul": "a\x00b", "huge": strings.Repeat("h", 5000), "LD_PRELOAD": "evil"},
	}
	if err := s.Run(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	if got, want := read("stdin"), `{"args":["a b.png",640],"kwargs":{"crop":true}}`; got != want {
		t.Errorf("stdin: got %s, want %s", got, want)
	}
	var about struct {
		Task, ID, Queue, Pool string
		Attempt               int
		Redelivered           bool
		Headers               map[string]string
		DeadlineMS            int64 `json:"deadline_ms"`
	}
	if err := json.Unmarshal([]byte(read("about")), &about); err != nil {
		t.Fatal(err)
	}
	left := time.Duration(about.DeadlineMS) * time.Millisecond
	about.DeadlineMS = 0
	if got, want := fmt.Sprintf("%.60v", about), fmt.Sprintf("%.60v", struct {
		Task, ID, Queue, Pool string
		Attempt               int
		Redelivered           bool
	}{"resize", "m-1", "images", "mail", 2, true}); !strings.HasPrefix(got, strings.TrimSuffix(want, "}")) {
		t.Errorf("fd 3: got %s, want %s", got, want)
	}
	if len(about.Headers) != len(m.Headers) || about.Headers["nul"] != "a\x00b" || left < 50*time.Minute || left > time.Hour {
		t.Errorf("fd 3: headers %q, deadline %v", about.Headers, left)
	}
	env := "\n" + read("env")
	for _, want := range []string{
		"\nMAGNE_TASK=resize\n", "\nMAGNE_TASK_ID=m-1\n", "\nMAGNE_ATTEMPT=2\n", "\nMAGNE_QUEUE=images\n", "\nMAGNE_POOL=mail\n",
		"\nMAGNE_DEADLINE_MS=3", "\nMAGNE_HDR_TRACE_ID=first\n", "\nMAGNE_HDR_LD_PRELOAD=evil\n",
	} {
		if !strings.Contains(env, want) {
			t.Errorf("the environment lacks %q:\n%s", want, env)
		}
	}
	for _, bad := range []string{"MAGNE_HDR_NUL", "MAGNE_HDR_HUGE", "\nLD_PRELOAD="} {
		if strings.Contains(env, bad) {
			t.Errorf("the environment has %s:\n%s", bad, env)
		}
	}
	if fds := read("fds"); strings.Contains(fds, " 5 -> pipe") || !strings.Contains(fds, " 4 -> pipe") {
		t.Errorf("descriptors:\n%s", fds)
	}
}

func TestOneshotEmptyMessage(t *testing.T) {
	s, _ := oneshot(t, `test "$(wc -c)" = 0 && test -z "${MAGNE_DEADLINE_MS+set}"`)
	if err := s.Run(t.Context(), &task.Message{Name: "x", Attempt: 1}); err != nil {
		t.Error(err)
	}
}

// TestOneshotVerdict checks that the exit status determines the outcome.
func TestOneshotVerdict(t *testing.T) {
	for _, tt := range []struct {
		script string
		kind   task.Kind
		err    string // expected prefix of the error
		lost   bool
	}{
		{"exit 0", task.KindDone, "", false},
		{"echo out; echo no such user >&2; exit 65", task.KindDiscard, "exit status 65: no such user", false},
		{"exit 78", task.KindDiscard, "exit status 78: nothing on stderr", false},
		{"echo busy >&2; echo >&2; exit 75", task.KindRetry, "exit status 75: busy", false},
		{"echo one >&2; echo two >&2; exit 3", task.KindFailed, "exit status 3: two", false},
		{"kill -SEGV $$", task.KindFailed, "the worker was lost (exit): killed by SIGSEGV", true},
		{"(sleep 600 &) ; exit 0", task.KindDone, "", false}, // what it leaves behind is killed
	} {
		t.Run(tt.script, func(t *testing.T) {
			s, _ := oneshot(t, tt.script)
			err := s.Run(t.Context(), &task.Message{Name: "x", Attempt: 1})
			if out := task.OutcomeOf(err); out.Kind != tt.kind {
				t.Errorf("got %v, want %v", out, tt.kind)
			}
			if tt.err != "" && !strings.HasPrefix(fmt.Sprint(err), tt.err) {
				t.Errorf("got %v, want %s", err, tt.err)
			}
			if _, ok := errors.AsType[*process.LostError](err); ok != tt.lost {
				t.Errorf("lost: %v, want %v", ok, tt.lost)
			}
			if e, ok := errors.AsType[*process.TaskError](err); ok && tt.kind == task.KindFailed && e.Traceback != "one\ntwo" {
				t.Errorf("traceback %q", e.Traceback)
			}
		})
	}
}

// TestOneshotPipes checks that a process may ignore its input, write more than a pipe holds, or close
// its pipes.
func TestOneshotPipes(t *testing.T) {
	big := json.RawMessage(`["` + strings.Repeat("x", 1<<20) + `"]`)
	for _, script := range []string{
		"exit 0", "exec <&- 3<&- 4>&-", "cat >/dev/null", "head -c 1000000 /dev/zero >&4", "exec 4>&-; cat <&3 >/dev/null; cat >/dev/null",
	} {
		s, _ := oneshot(t, script)
		if err := s.Run(t.Context(), &task.Message{Name: "x", Attempt: 1, Args: big}); err != nil {
			t.Errorf("%s: %v", script, err)
		}
	}
}

func TestOneshotResult(t *testing.T) {
	s, log := oneshot(t, `printf 'the s3cret result' >&4; head -c 100000 /dev/zero | tr '\0' x >&4`, func(o *process.Options) { o.Secrets = []string{"s3cret"} })
	if err := s.Run(t.Context(), &task.Message{Name: "x", Attempt: 1}); err != nil {
		t.Fatal(err)
	}
	records := log.records(t)
	if len(records) != 1 {
		t.Fatalf("got %v, want one log record", records)
	}
	got, _ := records[0]["result"].(string)
	if want := "the [redacted] resultxxx"; !strings.HasPrefix(got, want) || len(got) != process.MaxResult+len("...") {
		t.Errorf("got %d bytes: %.60s", len(got), got)
	}
}

// oneshotResult implements taskcontext.Returner.
type oneshotResult struct {
	size int
	err  error
}

func (r *oneshotResult) Return(result []byte, err error) { *r = oneshotResult{len(result), err} }

func TestOneshotResultIsWholeOrAnError(t *testing.T) {
	const limit = 200_000
	for written, want := range map[int]int{0: 0, limit: limit, limit + 1: 0, 10 * limit: 0} {
		s, _ := oneshot(t, fmt.Sprintf("head -c %d /dev/zero >&4", written), func(o *process.Options) { o.MaxBody = limit })
		var got oneshotResult
		if err := s.Run(context.WithValue(t.Context(), taskcontext.ResultKey{}, &got), &task.Message{Name: "x"}); err != nil {
			t.Fatal(err)
		}
		if got.size != want || (written > limit) != strings.Contains(fmt.Sprint(got.err), fmt.Sprint(written, " bytes")) {
			t.Errorf("%d bytes written: got %d and error %v, want %d", written, got.size, got.err, want)
		}
	}
}

func TestOneshotReportsKilledBackgroundProcesses(t *testing.T) {
	for script, want := range map[string]string{
		"sleep 600 &":             "WARN 1",
		"sleep 600 & sleep 600 &": "WARN 2",
		"sleep 600 & exit 1":      "",
		"true & true & wait":      "",
		"echo | cat >/dev/null":   "",
		"sleep 600 & kill -9 $!":  "",
	} {
		s, log := oneshot(t, script)
		_ = s.Run(t.Context(), &task.Message{Name: "x"})
		var got []string
		for _, r := range log.records(t) {
			if r["processes"] != nil {
				got = append(got, fmt.Sprint(r["level"], " ", r["processes"]))
			}
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
}

func TestOneshotLogs(t *testing.T) {
	s, log := oneshot(t, awaitStart+`echo $$; echo '{"level":"warning","msg":"disk","free":3,"pid":"evil"}' >&2; echo password is hunter2`,
		func(o *process.Options) { o.Secrets = []string{"hunter2"} })
	if err := s.Run(t.Context(), &task.Message{ID: "m-7", Name: "backup", Attempt: 1}); err != nil {
		t.Fatal(err)
	}
	found := map[string]bool{}
	for _, r := range log.records(t) {
		if r["pool"] != "mail" || r["task"] != "backup" || r["task_id"] != "m-7" {
			t.Errorf("got %v, want the pool mail, the task backup and the task_id m-7", r)
		}
		pid, _ := r["pid"].(float64)
		found[fmt.Sprintf("%v %v %v %v", r["level"], r["stream"], r["msg"] == fmt.Sprint(pid), r["fields"])] = true
		if r["msg"] == "password is [redacted]" {
			found["secret"] = true
		}
	}
	for _, want := range []string{"INFO stdout true <nil>", "WARN stderr false map[free:3 pid:evil]", "secret"} {
		if !found[want] {
			t.Errorf("no %s among %v", want, found)
		}
	}
}

func TestOneshotRate(t *testing.T) {
	s, log := oneshot(t, "seq 1000", func(o *process.Options) { o.Log = process.Log{Rate: 1, Burst: 10} })
	if err := s.Run(t.Context(), &task.Message{Name: "x", Attempt: 1}); err != nil {
		t.Fatal(err)
	}
	lines, left := counted(log.records(t), "lines")
	if lines < 10 || lines > 30 || lines+left != 1000 {
		t.Errorf("%d lines and %d left out, want about 10, and 1000 together", lines, left)
	}
}

// counted returns how many lines or frames of a process are in the log, and how many the log reports
// as dropped.
func counted(records []map[string]any, what string) (logged, left int) {
	for _, r := range records {
		switch n, ok := r[what].(float64); {
		case ok:
			left += int(n)
		case r["stream"] != nil == (what == "lines"):
			logged++
		}
	}
	return logged, left
}

// TestOneshotTimeout checks that the process and its descendants get SIGTERM at the soft timeout and
// SIGKILL at the hard one.
func TestOneshotTimeout(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		name, script string
		timeout      process.Timeout
		err          string // empty: done
	}{
		{"soft", "sleep 600", process.Timeout{Soft: 50 * ms, Hard: time.Hour}, "the task ran longer than 50ms (its worker process: stopped by SIGTERM"},
		{"verdict", "trap 'exit 0' TERM; echo >&4; sleep 600 & wait", process.Timeout{Soft: 50 * ms, Hard: time.Hour}, ""},
		{"own status", "trap 'echo half done >&2; exit 4' TERM; echo >&4; sleep 600 & wait", process.Timeout{Soft: 50 * ms}, "TERM after 50ms, exit status 4: half done"},
		{"hard", "trap '' TERM; echo >&4; sleep 600", process.Timeout{Soft: 50 * ms, Hard: 100 * ms}, "the task ran longer than 50ms (its worker process: killed by the supervisor"},
		{"soft alone", "trap '' TERM; echo >&4; sleep 600", process.Timeout{Soft: 50 * ms, KillAfter: 10 * ms}, "the task ran longer than 50ms (its worker process: killed by the supervisor"},
		{"hard alone", "trap '' TERM; echo >&4; sleep 600", process.Timeout{Hard: 50 * ms, KillAfter: 10 * ms}, "the task ran longer than 50ms (its worker process: killed by the supervisor"},
		{"dump", "trap 'echo stacks >&2' QUIT; trap 'exit 5' TERM; echo >&4; sleep 600 & wait; wait", process.Timeout{Hard: 50 * ms, DumpSignal: syscall.SIGQUIT}, "TERM after 50ms, exit status 5: stacks"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, _ := oneshot(t, "setsid sleep 600 & "+tt.script, func(o *process.Options) { o.Timeout = tt.timeout })
			run := s.Run
			if strings.HasPrefix(tt.script, "trap") { // the trap must be set before the time is up
				run = s.RunWhenReady
			}
			err := run(t.Context(), &task.Message{Name: "x", Attempt: 1})
			if tt.err == "" && err != nil || tt.err != "" && !strings.HasPrefix(fmt.Sprint(err), tt.err) {
				t.Errorf("got %v, want %s", err, tt.err)
			}
		})
	}
}

func TestOneshotCancel(t *testing.T) {
	cause := errors.New("shutting down")
	for _, tt := range []struct {
		name, script string
		check        func(error) bool
	}{
		{"signal", "echo up; exec sleep 600", func(err error) bool {
			e, ok := errors.AsType[*process.LostError](err)
			return ok && e.Why == "operator" && errors.Is(err, cause)
		}},
		{"own status", "trap 'exit 143' TERM; echo up; sleep 600 & wait", func(err error) bool {
			e, ok := errors.AsType[*process.LostError](err)
			return ok && e.Exit.Code == 143 && errors.Is(err, cause)
		}},
		{"retry", "trap 'exit 75' TERM; echo up; sleep 600 & wait", func(err error) bool { return task.OutcomeOf(err).Kind == task.KindRetry }},
		{"done", "trap 'exit 0' TERM; echo up; sleep 600 & wait", func(err error) bool { return err == nil }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, log := oneshot(t, tt.script)
			ctx, cancel := context.WithCancelCause(t.Context())
			go func() {
				defer cancel(cause)
				select {
				case <-log.lines:
				case <-time.After(testenv.Timeout):
				}
			}()
			if err := s.Run(ctx, &task.Message{Name: "x", Attempt: 1}); !tt.check(err) {
				t.Errorf("got %v, want the outcome of the case %q", err, tt.name)
			}
		})
	}
}

func TestOneshotNotStarted(t *testing.T) {
	s, _ := oneshot(t, "exit 0")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	// The process may never start, be stopped by SIGTERM, or finish first.
	err := s.Run(ctx, &task.Message{Name: "x", Attempt: 1})
	if err != nil && !errors.Is(err, process.ErrNotStarted) && !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want nil, ErrNotStarted or context.Canceled", err)
	}
	host, err := process.NewHost(process.HostOptions{NoGuard: true})
	if err != nil {
		t.Fatal(err)
	}
	host.Close()
	s, _ = oneshot(t, "exit 0", func(o *process.Options) { o.Host = host })
	if err := s.Run(t.Context(), &task.Message{Name: "x", Attempt: 1}); !errors.Is(err, process.ErrNotStarted) || !errors.Is(err, osproc.ErrClosed) {
		t.Errorf("got %v, want one that wraps ErrNotStarted", err)
	}
	s, _ = oneshot(t, "", func(o *process.Options) { o.Spec.Command = []string{"no-such-program"} })
	if err := s.Run(t.Context(), &task.Message{Name: "x", Attempt: 1}); !errors.Is(err, process.ErrCannotStart) || !errors.Is(err, process.ErrNotStarted) {
		t.Errorf("got %v, want one that wraps ErrCannotStart", err)
	}
	s, _ = oneshot(t, "exit 0")
	long := strings.Repeat("x", 32*os.Getpagesize()) // more than the kernel takes for a variable
	if err := s.Run(t.Context(), &task.Message{Name: long, Attempt: 1}); task.OutcomeOf(err).Kind != task.KindFailed || errors.Is(err, process.ErrNotStarted) {
		t.Errorf("got %v, want a failed attempt", err)
	}
}

// TestOneshotMany runs many tasks concurrently, and checks that nothing leaks and that the counters
// are right.
func TestOneshotMany(t *testing.T) {
	before := descriptors(t)
	// This runs after the host is closed. Until then, its scan for orphans may have a file in /proc open.
	t.Cleanup(func() {
		if after := descriptors(t); after > before {
			t.Errorf("%d descriptors, before it was %d", after, before)
		}
	})
	s, _ := oneshot(t, `exit $(($MAGNE_TASK_ID % 2))`)
	var wg sync.WaitGroup
	for i := range 40 {
		wg.Go(func() {
			err := s.Run(t.Context(), &task.Message{ID: fmt.Sprint(i), Name: "x", Attempt: 1})
			if (err != nil) != (i%2 == 1) {
				t.Errorf("task %d: %v", i, err)
			}
		})
	}
	wg.Wait()
	var n supervisor.Node
	s.Inspect(&n)
	if *n.Running != 0 || *n.TasksDone != 20 || *n.TasksFailed != 20 || n.Generation != 40 || n.PID != nil || n.LastExit == "" || n.Exits != nil {
		t.Errorf("got %+v, want 0 running, 20 done, 20 failed, generation 40, a last exit, and no PID or list of exits", n)
	}
	n = supervisor.Node{InDetail: true}
	s.Inspect(&n)
	if len(n.Exits) != 5 {
		t.Errorf("%d exits, want the last 5", len(n.Exits))
	}
}

func TestOneshotInspectRunning(t *testing.T) {
	s, log := oneshot(t, awaitStart+"echo up; exec sleep 600")
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx, &task.Message{Name: "x", Attempt: 1}) }()
	log.await(t, "up")
	var n supervisor.Node
	s.Inspect(&n)
	if *n.Running != 1 || n.PID == nil || n.Task != "x" || n.TaskName != "x" || n.Detail != "busy x" {
		t.Errorf(`got %+v, want 1 running, a PID, the task x and the detail "busy x"`, n)
	}
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
}

func descriptors(t *testing.T) int {
	t.Helper()
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	return len(list)
}

func BenchmarkOneshot(b *testing.B) {
	host, err := process.NewHost(process.HostOptions{})
	if err != nil {
		b.Fatal(err)
	}
	defer host.Close()
	s := process.NewOneshot(process.Options{Pool: "p", Host: host, Spec: process.Spec{Command: []string{"/bin/true"}}})
	m := &task.Message{Name: "x", Attempt: 1, Args: json.RawMessage(`[1]`)}
	for b.Loop() {
		if err := s.Run(context.Background(), m); err != nil {
			b.Fatal(err)
		}
	}
}

func TestOneshotThatExitsWithZeroAfterSigterm(t *testing.T) {
	for cause, want := range map[error]error{task.StopError("shutdown"): stop.ErrInterrupted, errors.New("cancelled"): nil} {
		s, log := oneshot(t, "trap 'exit 0' TERM; echo trapped; while :; do sleep 0.05; done", func(o *process.Options) { o.Timeout.KillAfter = time.Hour })
		ctx, cancel := context.WithCancelCause(t.Context())
		result := make(chan error, 1)
		go func() { result <- s.Run(ctx, &task.Message{Name: "copy", Attempt: 1}) }()
		log.await(t, "trapped")
		cancel(cause)
		if err := <-result; !errors.Is(err, want) {
			t.Errorf("%v: got %v, want %v", cause, err, want)
		}
	}
}

func TestOneshotErrorMayComeFromStdout(t *testing.T) {
	for _, c := range []struct{ script, message, traceback string }{
		{"echo Could not open input file: x; echo >&2", "Could not open input file: x", "Could not open input file: x"},
		{"echo ada@example.com", "nothing on stderr", ""},
		{"echo started >&2; echo Fatal error: Uncaught x; echo '  thrown in'", "Fatal error: Uncaught x", "Fatal error: Uncaught x\n  thrown in"},
		{"echo Parse error: x in a.php on line 1", "Parse error: x in a.php on line 1", "Parse error: x in a.php on line 1"},
		{"echo PHP Fatal error: Uncaught x >&2; echo Fatal error: Uncaught x", "PHP Fatal error: Uncaught x", "PHP Fatal error: Uncaught x"},
		{"echo no such table >&2; echo Fatal error: import failed", "no such table", "no such table"},
	} {
		t.Run(c.script, func(t *testing.T) {
			s, _ := oneshot(t, c.script+"; exit 255")
			err := s.Run(t.Context(), &task.Message{Name: "x", Attempt: 1})
			if e, ok := errors.AsType[*process.TaskError](err); !ok || e.Message != c.message || e.Traceback != c.traceback {
				t.Errorf("got %#v, want %q with the traceback %q", err, c.message, c.traceback)
			}
		})
	}
}
