package e2e_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// runStarter runs the file that init writes, with no program in PATH.
func runStarter(t *testing.T, env ...string) *project {
	a := instance.Setup{}.Write(t)
	p := &project{App: a, t: t, env: append(env, "PATH=/nonexistent")}
	if !strings.Contains(strings.Join(env, " "), "MAGNE_BROKER_URL") {
		p.env = append(p.env, "MAGNE_BROKER_EMBEDDED_LISTEN="+a.Listen)
	}
	p.command(0, "init", "--force")
	if got := p.command(0, "check"); strings.Contains(got, "warning") {
		t.Errorf("got %s, want no warning", got)
	}
	p.Process = instance.Spawn(t, p.Dir, p.env, nil, "run")
	p.Says(`"msg":"consuming","pool":"hello"`)
	p.Says("control socket open")
	return p
}

func TestTheFileOfInitRunsWithNothingElseInstalled(t *testing.T) {
	t.Parallel()
	for name, variable := range map[string]func(*testing.T) string{
		"default":    func(*testing.T) string { return "MAGNE_STATE_DIR=" },
		"state_dir":  func(*testing.T) string { return "MAGNE_STATE_DIR=state" },
		"broker_dir": func(*testing.T) string { return "MAGNE_BROKER_EMBEDDED_DIR=volume" },
		"rabbitmq": func(t *testing.T) string {
			_, url := testenv.SharedNode(t).VirtualHost(t)
			return "MAGNE_STORE_URL=sqlite:jobs.db MAGNE_BROKER_URL=" + url
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := runStarter(t, strings.Fields(variable(t))...)
			instance.Contains(t, p.command(0, "publish", "--wait", "--id", "one", "hello", "world"), `["world"]`)
			instance.Contains(t, p.command(0, "job", "status", "one"), "done")
			if _, err := os.Stat(p.Data()); strings.HasSuffix(name, "_dir") && err == nil {
				t.Error("got data outside the chosen directory")
			}
			p.Stop()
		})
	}
}

func TestScaleWarnsOnlyAboveTheHighWatermark(t *testing.T) {
	t.Parallel()
	const tasks = "workers: 1, tasks: {t: {builtin: echo}}}\n"
	a := instance.Start(t, instance.Setup{Pools: "fixed: {watermarks: {high: 3}, " + tasks + "free: {" + tasks})
	for args, want := range map[string]bool{"fixed 2": false, "fixed 4": true, "free 50": false} {
		got := instance.Command(t, nil, append([]string{"scale", "--socket", a.Socket}, strings.Fields(args)...)...).Want(t, 0).Stderr
		if strings.Contains(got, "watermarks.high is") != want {
			t.Errorf("scale %s: got %q, want a warning: %v", args, got, want)
		}
	}
	a.Stop()
}

func TestAReloadRestartsTheParkedPoolThatItRepairs(t *testing.T) {
	t.Parallel()
	a := instance.Launch(t, instance.Setup{
		Top:   "supervision: {defaults: {backoff: {max: 1h}}}",
		Pools: "p: {mode: process, intensity: 0, process: {command: [sh, -c, exit 3]}}",
	})
	a.Says("child parked")
	a.Says("control socket open")
	a.Rewrite("intensity: 0", "intensity: 0, workers: 3")
	a.Look(1, "reload")
	testenv.Eventually(t, "it is parked again", func() (bool, any) {
		tree := instance.Command(t, nil, "tree", "--socket", a.Socket).Stdout
		return strings.Contains(tree, "parked"), tree
	})
	a.Rewrite("sh, -c, exit 3", "magne-actors, worker, example")
	instance.Contains(t, a.Look(0, "reload"), "is starting again")
	a.Healthy()
	a.PublishTo("p", 1, "hello")
	a.Settled("p", 1)
	a.Stop()
}

func TestTheFirstTaskRunsWithAPasswordInADirectoryThatIsOpenToAll(t *testing.T) {
	t.Parallel()
	source := sourceProgram{file: "tasks.py", text: pythonProgram}
	p := newProject(t, source, pathWithPika(t), "XDG_RUNTIME_DIR=", "XDG_CACHE_HOME="+instance.Setup{}.Write(t).Dir, "MAGNE_BROKER_EMBEDDED_PASSWORD=hunter2")
	if err := os.Chmod(p.Dir, 0o777); err != nil {
		t.Fatal(err)
	}
	p.run("tasks:worker")
	send := instance.Prepare(p.Dir, python, "-c", "from tasks import *; print(jobs.wait(jobs.send(flaky), timeout=60))")
	send.Env = p.env
	out, _ := send.CombinedOutput()
	instance.Contains(t, string(out), "hello on attempt 2")
	instance.CommandIn(t, filepath.Join(p.Dir, "node_modules"), p.env, nil, "job", "list").Want(t, 0)
	p.command(0, "stop")
	p.Wait()

	p.appendTo("magne.yaml", p.command(0, "run", "tasks:worker", "--print"))
	p.run()
	instance.Contains(t, p.command(1, "run"), "another instance is listening")
	instance.CommandIn(t, t.TempDir(), p.env, nil, "publish", "--wait", "-c", p.Config, "flaky").Want(t, 0)
	p.Stop()
}

func TestAPoolWhoseWorkersAreNotRestartedIsUnhealthy(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{Pools: "p: {mode: process, workers: 1, restart: temporary, process: {command: [magne-actors, worker, example]}}"})
	a.Look(0, "worker", "signal", "p/1", "KILL")
	testenv.Eventually(t, "status reports the empty pool", func() (bool, any) {
		got := instance.Command(t, nil, "status", "--socket", a.Socket).Stdout
		return strings.Contains(got, "DEGRADED") && strings.Contains(got, "has no workers left"), got
	})
	a.Look(0, "scale", "p", "1")
	a.Healthy()
	a.Stop()
}
