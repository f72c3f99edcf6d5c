package e2e_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestCeleryControl: Celery's own tools look at a worker that is busy, and take tasks back.
func TestCeleryControl(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	if out, err := exec.Command(python, "-c", "import celery").CombinedOutput(); err != nil {
		testenv.Missing(t, "python3-celery is missing: %v %s", err, out)
	}
	app, err := filepath.Abs("testdata")
	if err != nil {
		t.Fatal(err)
	}
	s := instance.Setup{Pools: "celery: {codec: celery, app: celery_app, workers: 1, watermarks: {high: 4}}"}
	a := s.Write(t)
	s.Env = []string{
		"AMQP_URL=amqp://guest:guest@" + a.Listen + "//", "PYTHONPATH=" + app, "PYTHONDONTWRITEBYTECODE=1",
		"PATH=" + filepath.Dir(python) + string(os.PathListSeparator) + os.Getenv("PATH"),
	}
	a.Again(t, s)
	a.Healthy()

	ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, python, filepath.Join(app, "celery_app.py"))
	cmd.Env = instance.Environment(s.Env...)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	want := map[string]any{
		"ping": map[string]any{"ok": "pong"}, "active": []any{[]any{3600.0}}, "revoked": 1.0, "outcomes": []any{"terminated", "revoked"},
		"missing": []any{}, "monitor": []any{true, "nap", "REVOKED"},
		"events": []any{[]any{"task-received", "task-started", "task-revoked"}, []any{"task-received", "task-revoked"}},
	}
	if diff := cmp.Diff(want, instance.Decode[map[string]any](t, string(out))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	a.Stop()
}
