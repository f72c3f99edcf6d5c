package e2e_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Their own workers ack a task that returns, whatever it was told.
func TestFrameworkTaskThatReturnsAfterAStopRunsOnce(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	for framework, args := range map[string][]string{
		"celery":   {"celery", "-A", "late_success", "-Q", "default", "-c", "1"},
		"dramatiq": {"dramatiq", "late_success", "-p", "1", "-t", "2"},
	} {
		t.Run(framework, func(t *testing.T) {
			t.Parallel()
			if framework == "dramatiq" && !hasDramatiq(python) {
				t.Skip("name a directory that has Dramatiq in PYTHONPATH")
			}
			b := instance.StartBroker(t)
			env := []string{"APP_BROKER=" + b.URL, "FRAMEWORK=" + framework, "MAGNE_SHUTDOWN=100ms"}
			a := runApplicationWith(t, framework, "testdata", env, args...)
			a.env = append(a.env, env...)
			a.publisher("late_success.py", "")
			a.written("notes", 1)
			a.Signal(syscall.SIGTERM)
			a.Says("cancelling the running jobs")
			if err := os.WriteFile(filepath.Join(a.Dir, "notes.go"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			a.Wait()
			if n := instance.Dial(t, b.URL).Ready("default"); n != 0 {
				t.Errorf("got %d jobs in the queue, want none", n)
			}
		})
	}
}
