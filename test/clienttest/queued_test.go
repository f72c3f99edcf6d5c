package clienttest_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestQueuedJobsInPython(t *testing.T) {
	testenv.Slow(t)
	python := testenv.Conda(t, "python-old", "python3")
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) { queuedJobs(t, r, sdks(t), python, "-B", "cases.py") })
}

func TestQueuedJobsInNode(t *testing.T) {
	testenv.Slow(t)
	env := append(sdks(t), "NODE_PATH="+amqplib(t))
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) { queuedJobs(t, r, env, "node", "cases.js") })
}

// queuedJobs runs a program of testdata/queued as the worker, as a sender while the instance runs, and as a
// sender while it is stopped.
func queuedJobs(t *testing.T, r *instance.Queues, env []string, program ...string) {
	dir := testenv.File(t, "test/clienttest/testdata/queued")
	pool := fmt.Sprintf(`{store: true, mode: process, workers: 1, process: {command: [%s, worker], cwd: %q, env_inherit: [PATH, PYTHONPATH, SDK]}}`,
		strings.Join(program, ", "), dir)
	setup := instance.Setup{
		URL: r.URL, Env: env,
		Top:   fmt.Sprintf("store: {url: %q}", "sqlite:"+filepath.Join(t.TempDir(), "jobs.db")),
		Pools: "work: " + pool + "\nbulk: {store: true, tasks: {scan: {builtin: echo}}}\nunrecorded: {tasks: {scan: {builtin: echo}}}\n",
	}
	a := instance.Start(t, setup)
	env = slices.Concat(env, []string{"BROKER=" + r.URL, "PROGRAM=" + instance.Program(t), "SOCKET=" + a.Socket})
	succeed(t, dir, env, append(program, "running")...)
	r.Holds("work", 0)
	a.Empty("work")
	a.Stop()
	var dead []string
	for _, d := range r.Drain(instance.Dead("work")) {
		dead = append(dead, d.MessageId)
	}
	slices.Sort(dead)
	if want := []string{"again", "chain.2", "failing", "scan-films", "scan-music"}; !slices.Equal(dead, want) {
		t.Errorf("got the dead letters %q, want %q", dead, want)
	}

	succeed(t, dir, env, append(program, "stopped")...)
	// A duplicate that has arrived before its job started is deferred for a few seconds, and may have returned by now.
	for _, d := range r.Drain("work") {
		if d.Headers[delayqueue.HeaderCopies] == nil {
			t.Errorf("got the job %q in the queue, want none from a send that was delayed or refused", d.MessageId)
		}
	}
	a.Again(t, setup)
	a.Healthy()
	testenv.Eventually(t, "the jobs that were sent without an instance have records", func() (bool, any) {
		list := a.Look(0, "job", "list", "--state", "waiting", "--grep", "offline", "-o", "json")
		return strings.Count(list, `"waiting"`) == 3, list
	})
	if n := r.Ready(instance.Dead(jobstore.Queue)); n > 0 {
		t.Errorf("got %d requests as dead letters, want none", n)
	}
}
