package e2e_test

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// TestAllViewsAgreeAboutACrash causes one crash of each kind, and expects one restart, one event and
// the same last error everywhere.
func TestAllViewsAgreeAboutACrash(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, c := range []struct {
		name, node, says string
		crash            func(s *scene)
	}{
		{"task", "work/1", "panic: boom", func(s *scene) {
			s.launch(instance.Setup{Panics: true}, "workers: 1, retry: {max_attempts: 1}, tasks: {boom: {builtin: fail}}")
			s.Healthy()
			s.send(1, "boom", "boom", "panic")
		}},
		{"oneshot", "work/1", "SIGKILL", func(s *scene) {
			s.launch(instance.Setup{}, `mode: oneshot, workers: 1, retry: {initial: 1h, max: 1h}, process: {command: [`+python+`, -c, "import os; os.kill(os.getpid(), 9)"]}`)
			s.Healthy()
			s.send(1, "die")
		}},
		{"worker process", "work/1", "SIGKILL", func(s *scene) {
			s.run(instance.Setup{}, "retry: {initial: 1h, max: 1h}")
			s.Look(0, "scale", "work", "1")
			s.send(1, "quick")
			s.Settled("work", 1)
			s.send(1, "die")
		}},
		{"companion", "companion:celery/1", "SIGKILL", func(s *scene) {
			metrics := instance.FreeAddress(s.t)
			env := []string{"MAGNE_CONTROL_WEB_LISTEN=" + s.web, "MAGNE_METRICS_LISTEN=" + metrics}
			s.App = runApplicationWith(s.t, "celery", "testdata", env, "celery", "-A", "celery_companion", "worker", "-c", "1").App
			s.HTTP = metrics
			s.killProcess("companion:celery/1")
		}},
		{"replica", "copy/1", "SIGKILL", func(s *scene) {
			s.launch(instance.Setup{Top: "processes: 2"}, "tasks: {quick: {builtin: echo}}")
			s.Healthy()
			s.killProcess("copy/1")
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := &scene{t: t, web: instance.FreeAddress(t), queue: "work"}
			c.crash(s)
			s.showsOneCrash(c.node, c.says)
		})
	}
}

// killProcess kills the process of a node of the instance.
func (s *scene) killProcess(id string) {
	pid := 0
	s.UntilNode(id, "it has a process", func(n *supervisor.Node) bool {
		if n.State == "up" && n.PID != nil {
			pid = *n.PID
		}
		return pid != 0
	})
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		s.t.Fatal(err)
	}
}

// whenHealthy repeats a read-only command while it reports a degraded instance, and returns its output.
// An instance is degraded while a replica takes more than half a second to answer.
func (s *scene) whenHealthy(args ...string) string {
	s.t.Helper()
	var r instance.Result
	testenv.Eventually(s.t, fmt.Sprint(args, " reports a healthy instance"), func() (bool, any) {
		r = s.command(args...)
		return r.Code != 1, r
	})
	return r.Want(s.t, 0).Stdout
}

func (s *scene) showsOneCrash(id, says string) {
	s.UntilNode(id, "it has been restarted", func(n *supervisor.Node) bool {
		return n.State == "up" && instance.Number(n.Restarts) == 1 && strings.Contains(n.LastError, says)
	})
	s.Healthy()
	if got := instance.Decode[control.Status](s.t, s.whenHealthy("status", "-o", "json")).Restarts; got != 1 {
		s.t.Errorf("status: got %d restarts, want 1", got)
	}
	if tree := s.whenHealthy("tree"); !regexp.MustCompile(`- ` + id + ` .* 1 .*` + says).MatchString(tree) {
		s.t.Errorf("tree: got no restart of %s with %q in:\n%s", id, says, tree)
	}
	instance.Contains(s.t, s.whenHealthy("why"), id+" has had 1 restart", says)
	type row struct {
		ID       string
		Restarts int
	}
	if top := s.whenHealthy("top", "-o", "json", "--count", "1"); !slices.Contains(instance.Decode[struct{ Nodes []row }](s.t, top).Nodes, row{id, 1}) {
		s.t.Errorf("top: got no restart of %s in %s", id, top)
	}
	if id == "work/1" { // the web UI lists only workers
		page := signInToUI(s.t, s.App)("pool?name=work")
		instance.Contains(s.t, page, `data-unit="restarts">1`, says)
	}
	events := slices.DeleteFunc(s.Events(id), func(e supervisor.Event) bool { return e.ID != id || !strings.Contains(e.Error, says) })
	if len(events) != 1 {
		s.t.Errorf("events: got %v, want one", events)
	}
	testenv.Eventually(s.t, "magne_restarts_total adds up to 1", func() (bool, any) {
		_, page := s.Get("/metrics")
		sum := 0
		for _, m := range regexp.MustCompile(`\nmagne_restarts_total\S* (\d+)`).FindAllStringSubmatch(page, -1) {
			n, _ := strconv.Atoi(m[1])
			sum += n
		}
		return sum == 1, fmt.Sprint(sum)
	})
}
