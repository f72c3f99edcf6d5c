package e2e_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// runCeleryApp starts an instance whose pool has those options and runs the application in testdata/MODULE.py. It
// then runs that file as a program, stops the instance, and returns the program's output.
func runCeleryApp(t *testing.T, module, options string, args ...string) string {
	t.Helper()
	if out, err := exec.Command(python, "-c", "import celery").CombinedOutput(); err != nil {
		testenv.Missing(t, "python3-celery is missing: %v %s", err, out)
	}
	app, err := filepath.Abs("testdata")
	if err != nil {
		t.Fatal(err)
	}
	s := instance.Setup{Pools: fmt.Sprintf("celery: {codec: celery, app: %s, %s}", module, options)}
	a := s.Write(t)
	s.Env = []string{
		"AMQP_URL=amqp://guest:guest@" + a.Listen + "//", "PYTHONPATH=" + app, "PYTHONDONTWRITEBYTECODE=1",
		"PATH=" + filepath.Dir(python) + string(os.PathListSeparator) + os.Getenv("PATH"),
	}
	a.Again(t, s)
	a.Healthy()

	ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, python, append([]string{filepath.Join(app, module+".py")}, args...)...)
	cmd.Env = instance.Environment(s.Env...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	a.Stop()
	return string(out)
}

// TestCeleryControl: Celery's own tools look at a worker that is busy, and take tasks back.
func TestCeleryControl(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	out := runCeleryApp(t, "celery_app", "workers: 1, watermarks: {high: 4}")
	want := map[string]any{
		"ping": map[string]any{"ok": "pong"}, "active": []any{[]any{3600.0}}, "revoked": 1.0, "outcomes": []any{"terminated", "revoked"},
		"missing": []any{}, "monitor": []any{true, "nap", "REVOKED"},
		"events": []any{[]any{"task-received", "task-started", "task-revoked"}, []any{"task-received", "task-revoked"}},
	}
	if diff := cmp.Diff(want, instance.Decode[map[string]any](t, out)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A pool decodes a task more than once if it reads its key, or takes it back from a busy worker process.
func TestCeleryStatsCountEachTaskOnce(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	for name, tt := range map[string]struct {
		options string
		tasks   int
	}{
		"fair queuing":         {"workers: 1, fair: {by: task}", 20},
		"short and long tasks": {"workers: 2", 600},
	} {
		t.Run(name, func(t *testing.T) {
			out := runCeleryApp(t, "celery_totals", tt.options, strconv.Itoa(tt.tasks))
			if diff := cmp.Diff(map[string]int{"nap": tt.tasks}, instance.Decode[map[string]int](t, out)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}
