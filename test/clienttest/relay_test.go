package clienttest_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/task"
)

// relays starts a pool of one of the workers in testdata/relay. Their task sends two jobs to a
// queue, the second with a delay and the given name; with the name "fail" it fails between them.
func relays(t *testing.T, r *instance.Queues, command string) (a *instance.App, run func(id, to, name string)) {
	queue := r.Name("work")
	a = instance.Start(t, instance.Setup{URL: r.URL, Pools: fmt.Sprintf(
		`work: {queue: %s, mode: process, workers: 1, send_to: ["*"], retry: {max_attempts: 1}, process: {command: [%s], cwd: %s, env: {PYTHONPATH: %s}}}`,
		queue, command, testenv.File(t, "test/clienttest/testdata/relay"), testenv.File(t, "sdk/python"))})
	a.Healthy()
	return a, func(id, to, name string) {
		r.Publish(queue, amqp091.Publishing{MessageId: id, Body: fmt.Appendf(nil, `{"task":"relay","args":[%q,%q]}`, to, name)})
	}
}

// All SDKs send the same child jobs with the same ids, and only if the task succeeds. This is the
// whole-program test of each SDK in `make test`.
func TestJobsFromTasks(t *testing.T) {
	instance.Smoke(t)
	t.Parallel()
	inGo := filepath.Join(t.TempDir(), "worker")
	if out, err := exec.Command("go", "build", "-o", inGo, "./testdata/relay").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	long, first := strings.Repeat("l", 199), "first[a \"b\" \\ ü\t<\n\n]"
	want := map[string]string{"p/1": first, "p/2": "second[1]", task.SentID(long, 1): first, task.SentID(long, 2): "second[1]"}
	for language, command := range map[string]string{"python": "python3, -B, worker.py", "node": "node, worker.js", "sh": "sh, worker.sh", "go": inGo} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			program, _, _ := strings.Cut(command, ",")
			testenv.Program(t, program)
			r := instance.Dial(t, serveEmbedded(t))
			r.Declare("out", nil)
			a, run := relays(t, r, command)
			run("fails", "out", "fail")
			run("wrong", "out", "no name")
			run("p", "out", "second")
			run(long, "out", "second")
			a.Settled("work", 4)
			r.Holds("out", 4)
			got := map[string]string{}
			for _, d := range r.Drain("out") {
				got[d.MessageId] = d.Type + fmt.Sprint(instance.Decode[map[string]any](t, string(d.Body))["args"])
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			letter := instance.Command(t, nil, "dlq", "show", "-c", a.Config, "work", "--id", "wrong").Want(t, 0).Stdout
			instance.Contains(t, letter, "letters, digits")
			printsWithItsID(t, a, run)
		})
	}
}

// printsWithItsID stops a, after tasks that follow each other closely and print their own ids.
func printsWithItsID(t *testing.T, a *instance.App, run func(id, to, name string)) {
	const n = 30
	for i := range n {
		run(fmt.Sprint("n/", i), "out", "second")
	}
	a.Settled("work", 4+n)
	a.Stop()
	log, right := a.Stderr.String(), 0
	for _, ids := range regexp.MustCompile(`I am (n/\d+).*task_id\W+(n/\d+)`).FindAllStringSubmatch(log, -1) {
		if ids[1] == ids[2] {
			right++
		}
	}
	if right != n || strings.Contains(log, "magne:") {
		t.Errorf("got %d lines with the id of their task, want %d and no marks:\n%s", right, n, log)
	}
}

// TestJobsForAMissingQueue: they are dead letters, which a replay brings to the queue once it is there.
func TestJobsForAMissingQueue(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		a, run := relays(t, r, "sh, worker.sh")
		out := r.Name("out")
		run("p", out, "second")
		a.Settled("work", 1)
		r.Declare(out, nil)
		instance.Command(t, nil, "dlq", "replay", "-c", a.Config, "work", "--reason", "undelivered").Want(t, 0)
		r.Holds(out, 2)
		run("q", out, "second")
		r.Holds(out, 4)
		a.Stop()
	})
}

// TestShop: one command shows send, call and chain. The one in Go has a test of its own.
func TestShop(t *testing.T) {
	t.Parallel()
	needModule(t, "pika")
	env := instance.Environment("MAGNE="+instance.Program(t), "PYTHON="+python, "NODE_PATH="+amqplib(t))
	for _, language := range []string{"python", "node"} {
		cmd := exec.CommandContext(t.Context(), testenv.File(t, "examples/shop/run.sh"), language)
		cmd.Env = append([]string{"LISTEN=" + instance.FreeAddress(t)}, env...)
		// In one pipe, a log line of the instance could land inside a line of the application.
		var log strings.Builder
		cmd.Stderr = &log
		out, err := cmd.Output()
		if err != nil {
			t.Errorf("%s: %v\n%s", language, err, &log)
		}
		instance.Contains(t, string(out), "sent: welcome-ada", "called: 1150", "chained: a parcel for ada", "we have no cake")
		instance.Contains(t, log.String(), "mail to ada: welcome", "mail to ada: you have paid 1150")
	}
}
