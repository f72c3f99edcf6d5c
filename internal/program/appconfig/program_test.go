package appconfig

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/program/exit"
)

func TestMissingPackageBesideAnInactiveVirtualEnvironment(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	check := func(when, program string, want bool) {
		t.Helper()
		err := notDescribed(t.Context(), []string{program}, errors.New("exit status 1"), "No module named magne_actors")
		failure, _ := errors.AsType[*exit.StatusError](err)
		if strings.Contains(failure.Hint, "source .venv/bin/activate") != want {
			t.Errorf("%s: got %q, want advice to activate it: %v", when, failure.Hint, want)
		}
	}
	check("without an environment", "python3", false)
	bin := filepath.Join(dir, ".venv/bin")
	if err := errors.Join(os.MkdirAll(bin, 0o700), os.WriteFile(filepath.Join(bin, "python3"), nil, 0o700)); err != nil {
		t.Fatal(err)
	}
	check("with an inactive one", "python3", true)
	check("for Node.js", "node", false)
	t.Setenv("PATH", bin)
	check("with an active one", "python3", false)
}

func TestReasonIsTheErrorOfNodeAndNotItsVersion(t *testing.T) {
	const want = "Error [ERR_MODULE_NOT_FOUND]: Cannot find module '/app/handlers.js'"
	if got := reasonIn(want + "\n    at finalizeResolution\n\nNode.js v26.10.0\n"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
