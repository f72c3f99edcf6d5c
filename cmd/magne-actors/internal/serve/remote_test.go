package serve

import (
	"io"
	"log/slog"
	"os"
	"testing"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/supervisor/process"
)

// TestApplicationOfAnotherUser: its code runs with the rights of its workers or not at all.
func TestApplicationOfAnotherUser(t *testing.T) {
	in := &instance{log: slog.New(slog.DiscardHandler)}
	for user, ran := range map[string]int{"": 2, "nobody": 0} {
		dir := t.TempDir()
		s := process.Spec{User: user, Dir: dir, Command: []string{"touch", "magne_actors.celery", "worker"}}
		if n := in.node(t.Context(), io.Discard, &actors.Pool{Process: &process.Options{Spec: s}}); n != nil {
			t.Errorf("user %q: node %s", user, n.Name())
		}
		if files, err := os.ReadDir(dir); err != nil || len(files) != ran {
			t.Errorf("user %q: its command has made %v, %v", user, files, err)
		}
	}
}
