package clienttest_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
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
