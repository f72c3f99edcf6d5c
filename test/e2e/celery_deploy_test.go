package e2e_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// runDeployed runs testdata/celery_deployed.py with a metrics port of its own.
func runDeployed(t *testing.T, env []string, flags ...string) application {
	t.Helper()
	_, port, _ := strings.Cut(instance.FreeAddress(t), ":")
	env = append(env, "METRICS_PORT="+port, "CELERY_APP=celery_deployed")
	a := runApplicationOn(t, testenv.Conda(t, "python-new", "python3"), "testdata", env, append([]string{"celery", "worker", "-c", "1"}, flags...)...)
	a.env = append(a.env, env...)
	return a
}

// written waits until the application has created a file, and returns its content.
func (a application) written(name string, least int) (content string) {
	a.t.Helper()
	testenv.Eventually(a.t, "the file "+name, func() (bool, any) {
		text, err := os.ReadFile(filepath.Join(a.Dir, name))
		content = strings.TrimSpace(string(text))
		return err == nil && len(text) >= least, a.Stderr.Tail()
	})
	return content
}

// TestCeleryDeployed: a Prometheus port from worker_init outlives the workers, bootsteps run, other
// tasks pass a rate-limited backlog, and SIGTERM to every process lets a task finish.
func TestCeleryDeployed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a := runDeployed(t, []string{"REMAP_SIGTERM=SIGQUIT", "CELERY_WORKER_MAX_TASKS_PER_CHILD=1"},
		"-n", "w1@%h", "-l", "info", "--pidfile", dir+"/%n.pid", "--logfile", dir+"/%n%I.log", "--quiet")
	a.publisher("celery_deployed.py", "3 processes; bootstep: True argv: True\nlimited tasks that have run: 1\nworker_is_ready 1.0\n")
	a.written("alive", 0)
	if got, err := os.ReadFile(dir + "/w1.pid"); string(got) != strconv.Itoa(a.Cmd.Process.Pid)+"\n" {
		t.Errorf("got the pid file %q, %v, want the PID of the instance", got, err)
	}
	log, _ := os.ReadFile(dir + "/w1-1.log")
	instance.Contains(t, string(log), "INFO/ForkPoolWorker-1] Task probe[")

	worker, err := strconv.Atoi(a.written("pid", 2))
	if err != nil {
		t.Fatal(err)
	}
	if p, err := os.FindProcess(worker); err != nil || p.Signal(syscall.SIGTERM) != nil {
		t.Fatalf("cannot signal the worker: %v", err)
	}
	a.Signal(syscall.SIGTERM)
	a.Says("10m0s") // the soft shutdown timeout
	if err := os.WriteFile(filepath.Join(a.Dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if code := a.Wait(); code != 0 {
		t.Errorf("got the exit status %d, want 0", code)
	}
	a.written("finished", 0)
	a.written("stopped", 0)
	if _, err := os.Stat(dir + "/w1.pid"); err == nil {
		t.Error("the pid file was not removed")
	}
}

// TestCeleryBeat: of two instances with -B only the leader sends the periodic tasks, and the other one
// takes over when the leader is killed.
func TestCeleryBeat(t *testing.T) {
	t.Parallel()
	url := instance.StartBroker(t).URL
	start := func(name, where string) application {
		a := runDeployed(t, []string{"INSTANCE=" + name}, "-b", url, "-n", name+"@test", "-Q", "celery", "-B", "--schedule", t.TempDir()+"/schedule")
		a.UntilNode("beat:"+name+"@test", where, func(n *supervisor.Node) bool { return strings.HasPrefix(n.Detail, where) })
		return a
	}
	r := instance.Dial(t, url)
	r.Declare("ticks", nil)
	first := start("first", "runs here")
	second := start("second", "runs on")
	r.Drain("ticks")
	r.Returned("ticks", 5) // at least 5, because beat keeps sending
	for _, d := range r.Drain("ticks") {
		instance.Contains(t, string(d.Body), "first")
	}
	first.Kill()
	testenv.Eventually(t, "the second instance sends", func() (bool, any) {
		sent := r.Drain("ticks")
		return len(sent) > 0 && strings.Contains(string(sent[len(sent)-1].Body), "second"), second.Stderr.Tail()
	})
	second.Stop()
}
