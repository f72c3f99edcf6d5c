package clienttest_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestSchedulesOfWorkers: an instance joins the fleet for them, and a wrong one is not deployed.
func TestSchedulesOfWorkers(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	inGo := filepath.Join(t.TempDir(), "worker")
	if out, err := exec.Command("go", "build", "-o", inGo, "./testdata/scheduled").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for language, command := range map[string]string{"python": python + ", -B, worker.py", "node": "node, worker.js", "go": inGo} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			a := instance.Start(t, instance.Setup{URL: serveEmbedded(t), Pools: fmt.Sprintf(
				`work: {mode: process, process: {command: [%s, "30 2 * * *"], cwd: %s, env: {PYTHONPATH: %s}}}`,
				command, testenv.File(t, "test/clienttest/testdata/scheduled"), testenv.File(t, "sdk/python"))})
			a.Says("a brief report")
			a.Rewrite("30 2 *", "60 2 *")
			a.Rewrite("version: 1", "version: 1\nschedules: {reprot: {cron: '0 0 29 2 *'}}")
			instance.Contains(t, instance.Command(t, nil, "reload", "-c", a.Config).Want(t, 1).Stderr, `schedule "nightly": cron: the minute (field 1)`)
			a.Says("the worker has no task")
			list := instance.Command(t, nil, "schedule", "list", "-c", a.Config, "-o", "json").Want(t, 0).Stdout
			instance.Contains(t, list, `"30 2 * * * Europe/Berlin"`, `"jitter_seconds": 30`, `"every 1s"`, `"every 36h"`, `"state": "disabled"`)
			a.Stop()
		})
	}
}

func TestScheduleCommandsWhileTheWorkersStart(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	hold := filepath.Join(t.TempDir(), "hold")
	script := fmt.Sprintf("while test -e %s; do sleep 0.1; done; exec node worker.js '30 2 * * *'", hold)
	setup := instance.Setup{
		URL:   serveEmbedded(t),
		Top:   "schedules: {report-from-file: {task: report, cron: '0 0 29 2 *'}}", // the instance joins the fleet at once
		Pools: fmt.Sprintf("work: {mode: process, process: {command: [sh, -c, %q], cwd: %s}}", script, testenv.File(t, "test/clienttest/testdata/scheduled")),
	}
	a := instance.Start(t, setup)
	await := func(code int, text string, args ...string) {
		t.Helper()
		testenv.Eventually(t, fmt.Sprintf("%v exits with %d and prints %q", args, code, text), func() (bool, any) {
			got := instance.Command(t, nil, append(args, "-c", a.Config)...)
			return got.Code == code && strings.Contains(got.Stdout+got.Stderr, text), got
		})
	}
	await(0, "fires first", "schedule", "resume", "nightly")
	await(2, "no instance has a schedule", "schedule", "trigger", "unknown")
	a.Stop()

	if err := os.WriteFile(hold, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	a.Again(t, setup)
	await(75, "workers are still starting", "schedule", "trigger", "unknown")
	await(75, "workers are still starting", "schedule", "trigger", "nightly")
	await(0, "the pause also applies", "schedule", "pause", "nightly")
	if err := os.Remove(hold); err != nil {
		t.Fatal(err)
	}
	await(0, "schedule resume nightly", "schedule", "list")
	await(0, "schedule/nightly/", "schedule", "trigger", "nightly")
}
