package clienttest_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestPythonJobs: what four forked processes and eight threads send arrives once.
func TestPythonJobs(t *testing.T) {
	needModule(t, "pika")
	each(t, `{
		"children": [0,0,0,0], "delayed": "later", "missing": ["Unroutable", "Unroutable"],
		"arrived": 802, "twice": [], "early": false,
		"headers": ["x-magne-eta", "x-magne-expires", "x-magne-queue"],
		"last": {"task": "nap", "id": "later", "args": [1], "kwargs": {"how": "deep"}}
	}`, func(t *testing.T, url, queue string) any {
		return script(t, sdks(t), python, "-B", "testdata/jobs_client.py", url, queue)
	})
}

// TestDjangoOnCommit: a job leaves with the commit, and not with a rollback.
func TestDjangoOnCommit(t *testing.T) {
	needModule(t, "pika")
	needModule(t, "django")
	check(t, `{"before": [], "after": ["kept", "first", "other_kept"], "without": ["at_once"]}`, func(t *testing.T, url, queue string) any {
		return script(t, sdks(t), python, "-B", "testdata/jobs_django.py", url, queue)
	}, serveEmbedded(t))
}

// TestNodeJobs: what is sent while connections are cut arrives, and what comes twice has the
// same id.
func TestNodeJobs(t *testing.T) {
	modules := amqplib(t)
	each(t, `{
		"ids": 1001, "missing": ["Unroutable", "Unroutable"], "strangers": [], "early": false,
		"headers": ["x-magne-eta", "x-magne-expires", "x-magne-queue"],
		"last": {"task": "nap", "id": "later", "args": [1]}
	}`, func(t *testing.T, url, queue string) any {
		return script(t, append(sdks(t), "NODE_PATH="+modules), "node", "testdata/jobs_client.js", url, queue)
	})
}

// sdks is where scripts find the packages of both languages.
func sdks(t *testing.T) []string {
	return []string{"PYTHONPATH=" + testenv.File(t, "sdk/python"), "SDK=" + testenv.File(t, "sdk/node")}
}

// In every state of the broker, a send returns in time, and its error says whether the job may have arrived.
// The next send succeeds when the broker is back.
func TestJobsInTrouble(t *testing.T) {
	t.Parallel()
	needModule(t, "pika")
	env := append(sdks(t), "NODE_PATH="+amqplib(t))
	node := testenv.Private(t, testenv.Options{})
	ctl := func(args ...string) func() error {
		return func() error { _, err := node.Ctl(t.Context(), args...); return err }
	}
	senders := map[string]func() string{
		"python": sender(t, env, python, "-B", "testdata/jobs_line.py", node.URL, "work"),
		"node":   sender(t, env, "node", "testdata/jobs_line.js", node.URL, "work"),
	}
	for _, step := range []struct {
		name string
		do   func() error
		want []string
	}{
		{"without the queue", func() error { return nil }, []string{"Unroutable"}},
		{"with it", func() error { return declare(t, node.URL, "work") }, []string{"sent", "sent"}},
		// The broker reports a block only to connections that have published.
		{"low on memory", ctl("set_vm_memory_high_watermark", "0.000001"), []string{"Unknown", "Unsent"}},
		{"with memory", ctl("set_vm_memory_high_watermark", "0.4"), []string{"sent"}},
		{"frozen", node.Pause, []string{"Unknown", "Unsent"}},
		{"thawed", node.Resume, []string{"sent"}},
		{"dead", node.Kill, []string{"Unsent", "Unsent"}},
		{"back", func() error { return node.Restart(t.Context()) }, []string{"sent"}},
	} {
		if err := step.do(); err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		for language, send := range senders {
			for i, want := range step.want {
				// On a busy machine, even a healthy broker can need more than the senders' timeout of 1 s.
				// A wrong outcome that comes before the timeout is a failure, and is not tried again.
				var got string
				testenv.Eventually(t, fmt.Sprintf("%s, %s, job %d: %s", step.name, language, i+1, want), func() (bool, any) {
					var speed string
					got, speed, _ = strings.Cut(send(), " ")
					return got == want || speed == "fast", got
				})
				if got != want {
					t.Errorf("%s, %s, job %d: got %s, want %s", step.name, language, i+1, got, want)
				}
			}
		}
	}
}

// sender starts a program that sends a job for each line of input. It returns a function that sends one job
// and returns the program's answer.
func sender(t *testing.T, env []string, args ...string) func() string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), 3*testenv.Timeout) // it ends with its input
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	var said bytes.Buffer
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), &said
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = in.Close()
		if err := cmd.Wait(); err != nil {
			t.Errorf("%v: %v", args, err)
		}
		t.Logf("%v said:\n%s", args, &said)
	})
	answers := bufio.NewScanner(out)
	return func() string {
		if _, err := in.Write([]byte("\n")); err != nil {
			t.Fatal(err)
		}
		if !answers.Scan() {
			t.Fatalf("%v has ended: %v", args, answers.Err())
		}
		return answers.Text()
	}
}

func declare(t *testing.T, url, queue string) error {
	t.Helper()
	s, err := amqp.Dialer{URL: url}.Dial(t.Context())
	if err != nil {
		return err
	}
	err = s.Apply(t.Context(), broker.Topology{Queues: []broker.Queue{{Name: queue, Durable: true}}})
	return errors.Join(err, s.Close(t.Context()))
}

// TestExampleApplications: the examples send a job with one command.
func TestExampleApplications(t *testing.T) {
	needModule(t, "pika")
	env := append(sdks(t), "NODE_PATH="+amqplib(t))
	for queue, command := range map[string][]string{
		"files":   {python, "-B", testenv.File(t, "examples/python/send.py")},
		"digests": {"node", testenv.File(t, "examples/node/send.js")},
	} {
		url := serveEmbedded(t)
		if err := declare(t, url, queue); err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), command[0], append(command[1:], "from", "to")...)
		cmd.Env = append(append(os.Environ(), env...), "AMQP_URL="+url)
		if out, err := cmd.CombinedOutput(); err != nil || len(bytes.TrimSpace(out)) != len("00000000-0000-0000-0000-000000000000") {
			t.Errorf("%v: got %q and %v, want the id of a job", command, out, err)
		}
	}
}

// pika takes any exception for a lost connection, after which the job would be sent again.
func TestPythonRaisesTheExceptionOfASignalHandler(t *testing.T) {
	needModule(t, "pika")
	each(t, `{"raised": [true, true], "repeated": false}`, func(t *testing.T, url, queue string) any {
		return script(t, sdks(t), python, "-B", "testdata/jobs_interrupted.py", url, queue)
	})
}
