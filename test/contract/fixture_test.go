//go:build linux

package contract

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/chans"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

const storeURL = "sqlite:jobs.db"

// fixture is an instance whose pool p runs the jobs of one case.
type fixture struct {
	*instance.App
	kind    kind
	reason  reason
	patient bool   // grace periods outlast the test
	program string // the path of magne-actors, if it is not that of this commit
	jobs    []*job

	workers int
	effects string // the directory of the jobs' files
	queues  *instance.Queues
	dead    map[string]bool    // the ids of the dead letters that have been read
	next    *instance.Endpoint // the next step of each chain
}

type job struct {
	arguments
	id, task string
	released bool // its task does not wait for release
}

func newJob(task string, r reaction, size int) *job {
	return &job{arguments: arguments{reaction: r, size: size}, id: fmt.Sprintf("%s-%s-%d", task, r, size), task: task}
}

func (j *job) effects() []string {
	text, _ := os.ReadFile(j.path) // the task may not have started
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// release lets the task finish its work.
func (j *job) release(t testing.TB) {
	t.Helper()
	if err := os.WriteFile(j.path+".go", nil, 0o600); err != nil {
		t.Error(err)
	}
}

// start starts the instance, and waits until all jobs run.
func (f *fixture) start(t *testing.T, queues *instance.Queues) {
	t.Helper()
	f.effects = t.TempDir()
	f.queues = queues
	f.dead = map[string]bool{}
	f.next = instance.NewEndpoint(t)
	f.App = f.setup(t, queues.URL).Write(t)
	f.launch(t)
	for _, j := range f.jobs {
		f.send(t, j)
	}
	for _, j := range f.jobs {
		testenv.Eventually(t, j.id+" runs", func() bool { return j.effects()[0] != "" })
	}
}

func (f *fixture) send(t *testing.T, j *job) {
	t.Helper()
	j.path = filepath.Join(f.effects, j.id)
	if j.released {
		j.release(t)
	}
	t.Cleanup(func() { j.release(t) })
	f.queues.Publish("p", amqp091.Publishing{
		MessageId: j.id, ContentType: "application/vnd.magne.job", Headers: amqp091.Table{"x-magne-needs": "then"},
		Body: fmt.Appendf(nil, `{"task":%q,"id":%q,"args":[%q,%q,%d],"then":[{"queue":"next","task":"next","args":[%[2]q,null],"into":"1"}]}`,
			j.task, j.id, j.path, j.reaction, j.size),
	})
}

func (f *fixture) setup(t *testing.T, url string) instance.Setup {
	t.Helper()
	slots := 1
	f.workers = len(f.jobs)
	if f.kind.concurrent && !f.reason.hard {
		f.workers = 2
		slots = (len(f.jobs) + 1) / 2
	}
	grace := "200ms"
	if f.patient {
		grace = "1h"
	}
	shutdown := grace
	if f.reason.name == "second signal" || f.reason.name == "signal to all" && f.kind.command != "" {
		shutdown = "1h"
	}
	// With discard_on, a stop that counts as a crash ends the job.
	pools := fmt.Sprintf("p: {%s, workers: %d, shutdown: %s, timeout: {%s}, store: true, intensity: 0, retry: {max_attempts: 5, initial: 10ms, discard_on: [worker_lost]}}\n",
		f.kind.settings(t, slots), f.workers, grace, f.timeout())
	pools += fmt.Sprintf("next: {store: true, tasks: {next: {http: {url: %q}}}}\n", f.next.URL)
	if f.reason.supervision != "" {
		pools += fmt.Sprintf("other: {mode: process, intensity: 0, on_exhausted: escalate, %s}\n", kind{command: "sh worker.sh"}.processSettings(t))
	}
	top := fmt.Sprintf("shutdown: %s\nstore: {url: %q}\nsupervision: {defaults: {backoff: {max: 200ms}}, %s}", shutdown, storeURL, f.reason.supervision)
	return instance.Setup{URL: url, Pools: pools, Top: top}
}

// timeout returns the keys of the pool's timeout. Where the outcome depends on a task's reaction, the task has 5 s for it.
func (f *fixture) timeout() string {
	switch isTimeout := f.reason.begin == nil; {
	case isTimeout && (f.kind.command == "" || f.reason.hard):
		return "hard: 4s"
	case isTimeout:
		return "soft: 4s, hard: 9s"
	case f.kind.command == "":
		return "hard: 0s"
	case f.kind.mode == "oneshot" && f.reason.name == "cancel":
		return "kill_after: 5s"
	}
	return "kill_after: 500ms"
}

func (f *fixture) launch(t *testing.T) {
	t.Helper()
	switch {
	case f.kind.inProgram:
		f.Process = instance.Follow(t, instance.Prepare(f.Dir, testBinary(t), "program", f.Config, f.Socket))
	case f.program != "":
		cmd := instance.Prepare(f.Dir, f.program, "run", "-c", f.Config)
		cmd.Env = instance.Environment("XDG_CACHE_HOME=" + f.Dir)
		f.Process = instance.Follow(t, cmd)
	default:
		f.Again(t, instance.Setup{})
	}
	f.Healthy()
}

func (f *fixture) client() control.Client { return control.Client{Socket: f.Socket} }

// command runs a command, and waits until it has ended or has to wait for the jobs.
func (f *fixture) command(words ...string) {
	p := instance.Spawn(f.T, f.Dir, nil, nil, append(words, "--socket", f.Socket)...)
	testenv.Eventually(f.T, "the command takes effect", func() bool { return chans.IsClosed(p.Exited) || f.patient && f.isStopping() })
	if chans.IsClosed(p.Exited) && p.Code != 0 {
		f.T.Fatalf("%v: exit status %d: %s", words, p.Code, p.Stderr)
	}
}

// isStopping reports whether the last worker has been asked to finish its jobs.
func (f *fixture) isStopping() bool {
	root, _ := f.Tree()
	n := instance.Find(root, fmt.Sprint("p/", f.workers))
	return n != nil && (n.State == "stopping" || n.Detail == "draining")
}

// crash kills a worker process that has had no job, which makes its pool give up.
func (f *fixture) crash(worker string) {
	f.UntilNode(worker, "its process is killed", func(n *supervisor.Node) bool {
		return n.State == "up" && n.PID != nil && syscall.Kill(*n.PID, syscall.SIGKILL) == nil
	})
}

func (f *fixture) isDeadLetter(j *job) bool {
	for _, d := range f.queues.Drain(instance.Dead("p")) {
		f.dead[d.MessageId] = true
	}
	return f.dead[j.id]
}

// awaitEnd uses the record only to know that no further effect will come.
func (f *fixture) awaitEnd(j *job) {
	testenv.Eventually(f.T, j.id+" has ended", func() (bool, any) {
		r, err := f.client().Jobs().Get(f.T.Context(), j.id)
		return r.State.Final(), []any{r.State, err, j.effects()}
	})
}
