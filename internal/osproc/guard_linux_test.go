//go:build !portable

package osproc_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// withShell returns a command that runs its arguments with another file as /bin/sh.
func withShell(t *testing.T, file string) []string {
	t.Helper()
	shell, err := filepath.EvalSymlinks("/bin/sh")
	if err != nil {
		t.Fatal(err)
	}
	return []string{testenv.Conda(t, "kubernetes", "bwrap"), "--die-with-parent", "--dev-bind", "/", "/", "--ro-bind", file, shell}
}

// /bin/sh is BusyBox on Alpine, and Bash on Fedora. Both look at the name under which they are started.
func TestGuardWithOtherShells(t *testing.T) {
	testenv.Integration(t)
	for _, name := range []string{"busybox", "bash"} {
		t.Run(name, func(t *testing.T) {
			runTests(t, "TestSigtermToAll|TestKilledSupervisor", withShell(t, testenv.Program(t, name))...)
		})
	}
}

func TestWarningWithoutAShell(t *testing.T) {
	if !inOwnProcess() {
		testenv.Integration(t)
		runTests(t, t.Name(), withShell(t, os.DevNull)...)
		return
	}
	warnings := new(strings.Builder)
	h := newHost(t, osproc.Options{Logger: slog.New(slog.NewTextHandler(warnings, nil))})
	for range 2 {
		if exit := wait(t, start(t, h, osproc.Spec{Command: []string{"true"}})); exit.Code != 0 {
			t.Errorf("got %v, want exit status 0", exit)
		}
	}
	wantWarnings(t, warnings, "can count as done", 1)
}
