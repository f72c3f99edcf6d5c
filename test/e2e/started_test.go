package e2e_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// started waits until /startedz responds with the status code.
func started(a *instance.App, want int) {
	a.T.Helper()
	testenv.Eventually(a.T, fmt.Sprintf("/startedz answers %d", want), func() (bool, any) {
		a.Running()
		got, body := a.Get("/startedz")
		return got == want, body
	})
}

func TestStartedProbeIgnoresAStuckPool(t *testing.T) {
	t.Parallel()
	address, dir := instance.FreeAddress(t), instance.Setup{}.Write(t).Dir
	a := instance.Launch(t, instance.Setup{
		URL: "amqp://guest:guest@" + address + "/", HTTP: true, Env: []string{"MAGNE_CONTROL_STUCK_AFTER=100ms"},
		Pools: "p: {workers: 1, tasks: {hang: {builtin: sleep}}}",
	})
	started(a, 503)
	broker := instance.Spawn(t, dir, []string{"MAGNE_STATE_DIR=" + dir + "/state"}, nil, "broker", "--listen", address)
	broker.Says(dir + "/state/magne-data")
	started(a, 200)
	a.PublishTo("p", 5, "hang", "3600")
	a.Ready(503, "hung")
	if code, body := a.Get("/startedz"); code != 200 {
		t.Errorf("with a stuck pool: got %d %s, want 200", code, body)
	}
	broker.Signal(syscall.SIGTERM)
	started(a, 503)
}

func TestStartedProbeFailsDuringAShutdown(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{HTTP: true, Top: "shutdown: 1h", Pools: "p: {tasks: {hang: {builtin: sleep}}}"})
	started(a, 200)
	a.PublishTo("p", 1, "hang", "3600")
	testenv.Eventually(t, "the task runs", func() (bool, any) {
		tasks := a.Look(0, "tasks")
		return strings.Contains(tasks, "hang"), tasks
	})
	a.Signal(syscall.SIGTERM)
	started(a, 503)
}
