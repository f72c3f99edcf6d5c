//go:build !portable

package osproc_test

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/magne-actors/magne-actors/internal/osproc"
)

// cgroupHost returns a Host that uses a new cgroup, that cgroup, and the Host's warnings.
func cgroupHost(t *testing.T) (*osproc.Host, string, *strings.Builder) {
	t.Helper()
	dir := cgroupDir(t)
	if dir == "" {
		t.Skip("not applicable: this user cannot create a cgroup")
	}
	warnings := new(strings.Builder)
	logger := slog.New(slog.NewTextHandler(warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return newHost(t, osproc.Options{Cgroup: dir, Logger: logger}), dir, warnings
}

func inOwnCgroup(t *testing.T, pid int, parent string) bool {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(string(text), "/"+filepath.Base(parent)+"/magne-")
}

func wantWarnings(t *testing.T, warnings *strings.Builder, text string, want int) {
	t.Helper()
	if got := strings.Count(warnings.String(), text); got != want {
		t.Errorf("got %d warnings with %q, want %d:\n%s", got, text, want, warnings)
	}
}

func TestProcessesStartWithoutClone3(t *testing.T) {
	if !inOwnProcess() {
		cgroupHost(t) // skips the test if there are no cgroups
		runInOwnProcess(t)
		return
	}
	refuse(t, unix.SYS_CLONE3, unix.ENOSYS) // as systemd's RestrictNamespaces=yes does
	h, dir, warnings := cgroupHost(t)
	for range 10 {
		for _, c := range []struct {
			scope, want osproc.Scope
			limits      osproc.CgroupLimits
		}{
			{want: osproc.ScopeGroup},
			{want: osproc.ScopeCgroup, scope: osproc.ScopeCgroup},
			{want: osproc.ScopeCgroup, limits: osproc.CgroupLimits{PIDs: 7}},
		} {
			p, l := shell(t, h, "sleep 600 & echo child $!; wait", func(s *osproc.Spec) {
				s.Scope = c.scope
				s.Limits = c.limits
			})
			child, err := strconv.Atoi(l.wait(t, "child "))
			if err != nil {
				t.Fatal(err)
			}
			for _, pid := range []int{p.PID(), child} {
				if got := inOwnCgroup(t, pid, dir); p.Scope() != c.want || got != (c.want == osproc.ScopeCgroup) {
					t.Errorf("%+v: got the scope %v, and in its own cgroup: %v", c, p.Scope(), got)
				}
			}
			p.Stop(t.Context(), osproc.Ladder{})
		}
	}
	wantWarnings(t, warnings, "run without one", 1)
	wantWarnings(t, warnings, "moved there", 1)
	wantWarnings(t, warnings, "RestrictNamespaces", 2)
}

func TestOnlyAProcessThatNeedsNoCgroupStartsIfItsCgroupIsUnusable(t *testing.T) {
	h, dir, warnings := cgroupHost(t)
	// With one threaded child, the other children of a cgroup cannot take processes.
	threaded := filepath.Join(dir, "threaded")
	if err := os.Mkdir(threaded, 0o755); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(threaded)
	if err := os.WriteFile(filepath.Join(threaded, "cgroup.type"), []byte("threaded"), 0); err != nil {
		t.Fatal(err)
	}
	forked := sharingSpec(t)
	forked.Own = []string{"OWN=stay"}
	for _, usual := range []osproc.Spec{{Command: []string{"sleep", "600"}, Env: []string{mark(t)}}, forked} {
		if p := start(t, h, usual); p.Scope() != osproc.ScopeGroup {
			t.Errorf("got the scope %v, want group", p.Scope())
		}
		limited := usual
		limited.Limits.Memory = 64 << 20
		scoped := usual
		scoped.Scope = osproc.ScopeCgroup
		for _, s := range []osproc.Spec{limited, scoped} {
			if _, err := h.Start(t.Context(), s); !errors.Is(err, syscall.EOPNOTSUPP) || !strings.Contains(err.Error(), "needs a cgroup") {
				t.Errorf("template %v, scope %v: got %v, want an error about the cgroup", s.Template, s.Scope, err)
			}
		}
	}
	wantWarnings(t, warnings, "run without one", 1)
}

func TestAProgramThatCannotRunIsNotBlamedOnItsCgroup(t *testing.T) {
	h, dir, warnings := cgroupHost(t)
	if _, err := h.Start(t.Context(), osproc.Spec{Command: []string{t.TempDir()}}); err == nil || !strings.Contains(err.Error(), "it is a directory") {
		t.Errorf("got %v, want an error about the program", err)
	}
	if p := start(t, h, osproc.Spec{Command: []string{"sleep", "600"}}); !inOwnCgroup(t, p.PID(), dir) {
		t.Error("the next process is not in its own cgroup")
	}
	wantWarnings(t, warnings, "level=", 0)
}

func TestLimitsWithoutACgroupAreReportedOnce(t *testing.T) {
	warnings := new(strings.Builder)
	h := newHost(t, osproc.Options{Logger: slog.New(slog.NewTextHandler(warnings, nil))})
	start(t, h, osproc.Spec{Command: []string{"true"}})
	wantWarnings(t, warnings, "not enforced", 0)
	for range 2 {
		start(t, h, osproc.Spec{Command: []string{"true"}, Limits: osproc.CgroupLimits{PIDs: 7}})
	}
	wantWarnings(t, warnings, "not enforced", 1)
}
