package control

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newHome gives the test its own home and cache directory.
func newHome(t *testing.T) string {
	home, err := os.MkdirTemp("", "h") //nolint:usetesting // t.TempDir may be too long for a socket
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(home) })
	t.Setenv("HOME", home)
	t.Setenv("XDG_CACHE_HOME", "")
	return home
}

// socketInDir creates a directory, and returns the default socket path in it.
func socketInDir(t *testing.T, dir string, mode os.FileMode) string {
	must(t, os.MkdirAll(dir, 0o700))
	must(t, os.Chmod(dir, mode))
	return filepath.Join(dir, "magne.sock")
}

func TestTheDefaultSocketMovesOnlyIfItMust(t *testing.T) {
	home := newHome(t)
	for _, tt := range []struct {
		dir   string
		mode  os.FileMode
		moves bool
	}{
		{"usual", 0o755, false},
		{"group", 0o775, false},
		{"sticky", 0o777 | os.ModeSticky, false},
		{"open", 0o777, true},
		{"another", 0o777, true},
		{strings.Repeat("x", maxPath), 0o755, true},
	} {
		path := socketInDir(t, filepath.Join(home, tt.dir), tt.mode)
		got := FreeSocket(path)
		if moved := got != path; moved != tt.moves {
			t.Errorf("%s: got %s, want that it moves: %v", tt.dir, got, tt.moves)
		}
		if left, _ := os.ReadDir(filepath.Dir(path)); len(left) > 0 {
			t.Errorf("%s: got the files %v, want none", tt.dir, left)
		}
		t.Cleanup(mustListen(t, got).remove)
		if c, err := Find(t.Context(), Origin{}, path); err != nil || c.Socket != got {
			t.Errorf("%s: a command got %s, %v, want %s", tt.dir, c.Socket, err, got)
		}
	}
}

func TestTheFallbackMustBePrivate(t *testing.T) {
	path := socketInDir(t, filepath.Join(newHome(t), "open"), 0o777)
	dir := filepath.Dir(UsableSocket(path))
	must(t, os.Chmod(dir, 0o770))
	if got := UsableSocket(path); got != path {
		t.Errorf("with access for the group: got %s, want %s", got, path)
	}
	if os.Geteuid() != 0 {
		return // only root can change an owner
	}
	must(t, os.Chmod(dir, 0o700))
	must(t, os.Chown(dir, 65534, 65534))
	if got := UsableSocket(path); got != path {
		t.Errorf("with another owner: got %s, want %s", got, path)
	}
}

func TestCommandsTrustOnlyTheirOwnSocketInAnOpenDirectory(t *testing.T) {
	path := socketInDir(t, filepath.Join(newHome(t), "open"), 0o755)
	t.Cleanup(mustListen(t, path).remove)
	must(t, os.Chmod(filepath.Dir(path), 0o777))
	if c, _ := Find(t.Context(), Origin{}, path); c.Socket != path {
		t.Errorf("got %s, want %s", c.Socket, path)
	}
	if os.Geteuid() != 0 {
		return // only root can change an owner
	}
	must(t, os.Chown(path, 65534, 65534))
	if c, _ := Find(t.Context(), Origin{}, path); c.Socket != fallback(path) {
		t.Errorf("with another owner: got %s, want %s", c.Socket, fallback(path))
	}
}
