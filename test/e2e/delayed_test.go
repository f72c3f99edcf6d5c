package e2e_test

import (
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

// waitingTask is what delayed list and show print with -o json.
type waitingTask struct {
	ID, Task, Queue string
	Kind, Error     string
	Attempt         int
	Due             *time.Time
	In              string `json:"waits_in"`
	Message         struct {
		Headers map[string]any
		Body    *string
	}
}

// delayChange is what delayed cancel and reschedule print with -o json.
type delayChange struct {
	LookedAt               int `json:"looked_at"`
	Matched, Failed        int
	Cancelled, Rescheduled *int
	DryRun                 bool `json:"dry_run"`
	Messages               []waitingTask
}

// delayedOf runs a delayed command against the broker of r.
func delayedOf(t testing.TB, r *instance.Queues, args ...string) instance.Result {
	t.Helper()
	var got instance.Result
	testenv.Eventually(t, "the previous reader has returned the delayed messages", func() (bool, any) {
		got = instance.Command(t, nil, slices.Concat([]string{"delayed", args[0], "--url", r.URL}, args[1:])...)
		return args[0] != "list" || !strings.Contains(got.Stderr, "another client is reading"), got
	})
	return got
}

// TestDelayed runs its cases one after the other, because each reads the delay queues.
func TestDelayed(t *testing.T) {
	instance.OnBothIsolated(t, func(t *testing.T, broker *instance.Queues) {
		for _, test := range []struct {
			name string
			run  func(t *testing.T, r *instance.Queues)
		}{
			{"publish", publishDelayed}, {"change", changeDelayed}, {"undelivered", delayedUndelivered}, {"reschedule killed", rescheduleKilled},
		} {
			t.Run(test.name, func(t *testing.T) {
				test.run(t, instance.Dial(t, broker.URL))
			})
		}
	})
}

// waiting are the tasks that wait for a queue.
func waiting(r *instance.Queues, queue string) []waitingTask {
	r.T.Helper()
	return instance.Decode[[]waitingTask](r.T, delayedOf(r.T, r, "list", "--queue", queue, "-o", "json").Want(r.T, 0).Stdout)
}

// later publishes tasks of a name for a queue.
func later(r *instance.Queues, queue, in, task string, n int, more ...string) report {
	r.T.Helper()
	args := []string{"publish", "--url", r.URL, "--queue", queue, "--in", in, "-n", fmt.Sprint(n), "-o", "json", task}
	got := reportOf(r.T, instance.Command(r.T, nil, append(args, more...)...).Want(r.T, 0))
	if got.Confirmed != n || got.Due == nil {
		r.T.Fatalf("publish --in %s: got %+v", in, got)
	}
	return got
}

// arrivals are when messages come to a queue, by their bodies.
func arrivals(r *instance.Queues, queue string, n int) map[string]time.Time {
	r.T.Helper()
	return expecting(r, queue)(n)
}

// expecting begins to consume, so that nothing waits for that.
func expecting(r *instance.Queues, queue string) (arrivals func(n int) map[string]time.Time) {
	r.T.Helper()
	ch := r.Channel()
	in, err := ch.Consume(queue, "", true, false, false, false, nil)
	if err != nil {
		r.T.Fatal(err)
	}
	type arrival struct {
		body string
		at   time.Time
	}
	came := make(chan arrival, 10_000)
	go func() {
		defer close(came)
		for d := range in {
			came <- arrival{string(d.Body), time.Now()}
		}
	}()
	return func(n int) map[string]time.Time {
		r.T.Helper()
		defer ch.Close()
		got := map[string]time.Time{}
		for len(got) < n {
			select {
			case a, ok := <-came:
				if !ok {
					r.T.Fatalf("the consumer of %s ended after %d of %d", queue, len(got), n)
				}
				got[a.body] = a.at
			case <-time.After(2 * testenv.Timeout):
				r.T.Fatalf("%d of %d came to %s", len(got), n, queue)
			}
		}
		return got
	}
}

// publishDelayed checks that no job arrives early. `go run ./bench delay` measures how late they are.
func publishDelayed(t *testing.T, r *instance.Queues) {
	t.Helper()
	queue := r.Name("")
	r.Declare(queue, nil)
	later(r, queue, "1s", "first", 1) // declares what is needed
	arrivals(r, queue, 1)
	due, arrivals := map[string]time.Time{}, expecting(r, queue)
	for _, in := range []string{"1500ms", "3s", "4900ms"} {
		due[in] = *later(r, queue, in, "task", 1, in).Due
	}
	late := map[string]time.Duration{}
	for body, at := range arrivals(len(due)) {
		for in, moment := range due {
			if strings.Contains(body, in) {
				late[in] = at.Sub(moment)
			}
		}
	}
	for in, by := range late {
		if by < 0 {
			t.Errorf("--in %s: the job arrived %v early", in, -by)
		}
	}
	if len(late) != len(due) {
		t.Errorf("came: %v, want %d", late, len(due))
	}
	publishDelayedRefusals(t, r, queue)
}

// publishDelayedRefusals checks that invalid input is reported, and that a job whose due time has passed is
// published.
func publishDelayedRefusals(t *testing.T, r *instance.Queues, queue string) {
	t.Helper()
	run := func(code int, args ...string) instance.Result {
		t.Helper()
		return instance.Command(t, nil, append([]string{"publish", "--url", r.URL, "--queue", queue, "task"}, args...)...).Want(t, code)
	}
	for _, args := range [][]string{
		{"--in", "soon"}, {"--in", "10"}, {"--in", "367d"}, {"--at", "2026-12-01T08:00"}, {"--at", "tomorrow"}, {"--in", "1s", "--at", "2026-12-01T08:00Z"},
	} {
		run(2, args...)
	}
	for _, args := range [][]string{{"--in", "0s"}, {"--in", "-5m"}, {"--at", "2001-01-01T00:00Z"}} {
		run(0, args...)
	}
	r.Take(queue, 3)
	missing := instance.Command(t, nil, "publish", "--url", r.URL, "--queue", queue+".missing", "--in", "1h", "task").Want(t, 1)
	instance.Contains(t, missing.Stderr, queue+".missing", "start `magne-actors run`")
	instance.Command(t, nil, "publish", "--url", r.URL, "--queue", "a.*.b", "--in", "1h", "task").Want(t, 2)
	lines := instance.Command(t, strings.NewReader("[1]\n[2]\n"), "publish", "--url", r.URL, "--queue", queue, "--in", "1s", "--from", "-", "task").Want(t, 0)
	instance.Contains(t, lines.Stdout, "2 published", "due ")
	r.Take(queue, 2)
}

// changeDelayed: tasks that wait are seen, cancelled and given another time, and others
// are left alone.
func changeDelayed(t *testing.T, r *instance.Queues) {
	t.Helper()
	queue, other := r.Name(".a"), r.Name(".b")
	r.Declare(queue, nil)
	r.Declare(other, nil)
	later(r, queue, "36h", "far", 3)
	later(r, queue, "50m", "near", 2, `"x"`)
	later(r, other, "50m", "near", 2)

	list := waiting(r, queue)
	if len(list) != 5 || list[0].Task != "near" || list[4].Task != "far" || list[0].Queue != queue || !strings.HasPrefix(list[0].In, "magne.v1.delay.3.") {
		t.Fatalf("list: got %+v", list)
	}
	if wait := time.Until(*list[4].Due); wait < 35*time.Hour || wait > 36*time.Hour {
		t.Errorf("due %v", list[4].Due)
	}
	id := list[0].ID
	shown := instance.Decode[[]waitingTask](t, delayedOf(t, r, "show", id, "-o", "json").Want(t, 0).Stdout)
	if len(shown) != 1 || shown[0].Message.Body == nil || !strings.Contains(*shown[0].Message.Body, `"x"`) || shown[0].Message.Headers["x-magne-queue"] != queue {
		t.Errorf("show: got %+v", shown)
	}
	instance.Contains(t, delayedOf(t, r, "show", id).Want(t, 0).Stdout, id, "near", queue)
	instance.Contains(t, delayedOf(t, r, "list", "--task", "near", "--queue", queue).Want(t, 0).Stdout, id, "DUE")

	change := func(code int, args ...string) delayChange {
		t.Helper()
		return instance.Decode[delayChange](t, delayedOf(t, r, append(args, "-o", "json")...).Want(t, code).Stdout)
	}
	if got := change(0, "cancel", "--queue", queue, "--dry-run"); got.Matched != 5 || *got.Cancelled != 0 || !got.DryRun || len(got.Messages) != 5 {
		t.Errorf("dry run: got %+v", got)
	}
	if got := change(0, "cancel", id); got.Matched != 1 || *got.Cancelled != 1 {
		t.Errorf("cancel: got %+v", got)
	}
	change(1, "cancel", id)
	delayedOf(t, r, "show", id).Want(t, 1)
	delayedOf(t, r, "cancel").Want(t, 2)
	delayedOf(t, r, "cancel", "--task", "near").Want(t, 2) // there is no terminal to ask on
	delayedOf(t, r, "reschedule", id).Want(t, 2)
	delayedOf(t, r, "list", "-n", "0").Want(t, 2)

	if got := change(0, "reschedule", "--queue", queue, "--task", "far", "--in", "2h", "--yes"); got.Matched != 3 || *got.Rescheduled != 3 || got.Failed != 0 {
		t.Errorf("reschedule: got %+v", got)
	}
	for _, m := range waiting(r, queue)[1:] {
		if wait := time.Until(*m.Due); m.Task != "far" || wait < time.Hour || wait > 2*time.Hour {
			t.Errorf("rescheduled: got %+v", m)
		}
	}
	change(0, "reschedule", "--queue", queue, "--at", "2001-01-01T00:00Z", "--yes")
	for _, d := range r.Take(queue, 4) {
		if d.Headers["x-death"] != nil || d.Headers["x-delivery-count"] != nil || d.MessageId == "" {
			t.Errorf("rescheduled to now: %v", d.Headers)
		}
	}
	if list := waiting(r, other); len(list) != 2 {
		t.Errorf("of the other queue: %+v", list)
	}
	change(0, "cancel", "--queue", other, "--yes")
	if list := waiting(r, other); len(list) != 0 {
		t.Errorf("all cancelled, and there is %+v", list)
	}
}

// delayedUndelivered checks that a delayed job for a deleted queue becomes a dead letter that names that
// queue.
func delayedUndelivered(t *testing.T, r *instance.Queues) {
	t.Helper()
	const undelivered = "magne.v1.dead.magne.v1.deliver"
	queue := r.Name("")
	r.Declare(queue, nil)
	later(r, queue, "15s", queue, 2) // the task has the name of the queue, to be told from those of other tests
	r.Remove(queue)
	testenv.Eventually(t, "they are dead letters", func() (bool, any) {
		got := dlqOf(t, r, "show", "--as-is", undelivered, "--task", queue, "-o", "json")
		if got.Code != 0 {
			return false, got.Stderr
		}
		letters := instance.Decode[[]deadLetter](t, got.Stdout)
		return len(letters) == 2 && letters[0].Reason == "undelivered" && letters[0].Queue == queue, letters
	})
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "magne.yaml"), []byte("{version: 1, broker: {url: '"+r.URL+"'}, pools: {"+"p: {tasks: {t: {builtin: echo}}}}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	instance.Contains(t, instance.CommandIn(t, dir, nil, nil, "dlq", "list").Want(t, 0).Stdout, undelivered)
	r.Declare(queue, nil)
	dlqOf(t, r, "replay", "--as-is", undelivered, "--task", queue).Want(t, 0)
	for _, d := range r.Take(queue, 2) {
		if d.Type != queue || d.Headers["x-death"] != nil {
			t.Errorf("replayed: %v %v", d.Type, d.Headers)
		}
	}
}

// rescheduleKilled kills the command in the middle: nothing is lost.
func rescheduleKilled(t *testing.T, r *instance.Queues) {
	t.Helper()
	const n = 300
	queue := r.Name("")
	r.Declare(queue, nil)
	later(r, queue, "5h", "task", n)
	ids := map[string]bool{}
	for _, m := range instance.Decode[[]waitingTask](t, delayedOf(t, r, "list", "--queue", queue, "-n", "1000", "-o", "json").Want(t, 0).Stdout) {
		ids[m.ID] = true
	}
	if len(ids) != n {
		t.Fatalf("%d wait, want %d", len(ids), n)
	}
	for in, target := range map[string]string{"24h": "magne.v1.delay.4.a", "26h": "magne.v1.delay.4.b", "28h": "magne.v1.delay.4.c"} {
		p := instance.Spawn(t, t.TempDir(), nil, nil, "delayed", "reschedule", "--url", r.URL, "--queue", queue, "--in", in, "--yes")
		testenv.Eventually(t, "copies are made", func() (bool, any) {
			select {
			case <-p.Exited:
				return true, nil
			default:
			}
			return r.Ready(target) > 10, r.Ready(target)
		})
		_ = p.Cmd.Process.Signal(syscall.SIGKILL) // it may have ended
		<-p.Exited
		testenv.Eventually(t, "everything is back", func() (bool, any) {
			left := map[string]bool{}
			listed := delayedOf(t, r, "list", "--queue", queue, "-n", "10000", "-o", "json")
			if listed.Code != 0 { // the broker has not yet noticed that the killed command is gone
				return false, listed.Stderr
			}
			for _, m := range instance.Decode[[]waitingTask](t, listed.Stdout) {
				left[m.ID] = true
			}
			return len(left) == n, len(left)
		})
	}
	delayedOf(t, r, "cancel", "--queue", queue, "--yes").Want(t, 0)
}
