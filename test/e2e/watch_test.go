package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// TestRunWatch changes the configuration as an editor does and as Kubernetes does for a ConfigMap.
func TestRunWatch(t *testing.T) {
	t.Parallel()
	for name, worker := range map[string]string{"processes: 1": "p/%d", "processes: 2": "p/%d@2"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := instance.Start(t, instance.Setup{Top: name, Pools: "p: {workers: 1, tasks: {hello: {builtin: echo}}}", Args: []string{"--watch"}})
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			original, err := os.ReadFile(a.Config)
			must(err)
			swap := func(version, workers string) {
				in := func(names ...string) string { return filepath.Join(append([]string{a.Dir}, names...)...) }
				must(os.Mkdir(in(version), 0o700))
				must(os.WriteFile(in(version, "magne.yaml"), []byte(strings.Replace(string(original), "workers: 1", workers, 1)), 0o600))
				must(os.Symlink(version, in("..data_tmp")))
				must(os.Rename(in("..data_tmp"), in("..data")))
			}
			has := func(workers int) {
				t.Helper()
				a.UntilNode(fmt.Sprintf(worker, workers), "the new worker is up", func(n *supervisor.Node) bool { return n.State == "up" })
			}

			a.Rewrite("workers: 1", "workers: 2")
			has(2)
			swap("..v1", "workers: 3")
			must(os.Remove(a.Config))
			must(os.Symlink("..data/magne.yaml", a.Config))
			has(3)
			swap("..v2", "wrokers: 4")
			a.Says("wrokers")
			has(3)
			swap("..v3", "workers: 4")
			has(4)
			a.Stop()
		})
	}
	refused := instance.Command(t, strings.NewReader("version: 1"), "run", "--watch", "-c", "-").Want(t, 2)
	instance.Contains(t, refused.Stderr, "--watch needs a file")
}

// TestWatchSources edits a module that the worker imports: while a task runs, with a syntax error, and
// while the pool is down.
func TestWatchSources(t *testing.T) {
	t.Parallel()
	for _, top := range []string{"processes: 1", "processes: 2"} {
		t.Run(top, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			write := func(name, text string) {
				t.Helper()
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			write("worker.py", watchedWorker)
			write("shop.py", "VERSION = (")
			a := instance.Launch(t, instance.Setup{Top: top, Args: []string{"--watch"}, Pools: fmt.Sprintf(
				"p: {mode: process, workers: 1, process: {command: [python3, -B, worker.py], cwd: %q, env: {PYTHONPATH: %q}}}", dir, testenv.File(t, "sdk/python"))})
			runs := func(version string) {
				t.Helper()
				testenv.Eventually(t, "version "+version+" runs", func() (bool, any) {
					got := a.Look(0, "publish", "--wait", "version")
					return strings.Contains(got, version), got
				})
			}
			a.Says("SyntaxError")
			write("shop.py", "VERSION = 'first'")
			a.Says("a source file has changed") // the worker can restart with the new file before the watcher notices it
			a.Healthy()
			runs("first")

			a.Look(0, "publish", "hold")
			a.Says("holding")
			write("shop.py", "VERSION = 'second'")
			testenv.Eventually(t, "the second change is noticed", func() (bool, any) {
				return strings.Count(a.Stderr.String(), "a source file has changed") == 2, a.Stderr.Tail()
			})
			write("release", "")
			a.Says("released under first")
			runs("second")

			write("shop.py", "VERSION = ((")
			a.Says("the changed program does not start")
			a.Look(0, "publish", "--wait", "version")
			a.Stop()
		})
	}
}

const watchedWorker = `
import os, time
from magne_actors import Worker
from shop import VERSION

worker = Worker()

@worker.task
def version():
    return VERSION

@worker.task
def hold():
    print("holding", flush=True)
    while not os.path.exists("release"):
        time.sleep(0.02)
    print("released under", VERSION, flush=True)

worker.run()
`
