//go:build !portable

package osproc

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// TestDelegatedCgroup checks that a program with a delegated cgroup, as with systemd's Delegate=yes,
// puts each process in its own child cgroup with its limits.
func TestDelegatedCgroup(t *testing.T) {
	const inside = "OSPROC_TEST_CGROUP"
	if dir := os.Getenv(inside); dir != "" {
		testInCgroup(t, dir)
		return
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		t.Fatal(err)
	}
	dir, err := cgroupDir("0::/\n", string(mounts))
	if err != nil {
		t.Skip(err)
	}
	dir = filepath.Join(dir, "magne-test-delegated-"+strconv.Itoa(os.Getpid()))
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Skipf("no cgroup can be made here: %v", err)
	}
	defer func() {
		_ = unix.Rmdir(filepath.Join(dir, mainCgroup)) // the next line reports it if this fails
		if err := unix.Rmdir(dir); err != nil {
			t.Errorf("a cgroup is left: %v", err)
		}
	}()
	if err := unix.Setxattr(dir, "user.delegate", []byte("1"), 0); err != nil {
		t.Fatal(err)
	}
	fd, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer fd.Close()
	cmd := exec.Command(os.Args[0], "-test.run=^TestDelegatedCgroup$", "-test.v")
	cmd.Env = append(os.Environ(), inside+"="+dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: int(fd.Fd())}
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}

func testInCgroup(t *testing.T, dir string) {
	// The kernel accepts cpu and pids while this program is still in dir, so the move must not depend on an error.
	if err := enableLimits(dir, "cpu", "pids"); err != nil {
		t.Error(err)
	}
	if own, err := os.ReadFile("/proc/self/cgroup"); err != nil || !strings.Contains(string(own), "/"+mainCgroup+"\n") {
		t.Errorf("got the cgroups %q, %v, want %s", own, err, mainCgroup)
	}
	// Use hugetlb in place of the real controllers, because it is in cgroup v2 even on hosts where
	// they are still in v1.
	if err := enableLimits(dir, "hugetlb"); err != nil {
		t.Errorf("we are in the way: %v", err)
	}
	got, err := DelegatedCgroup() // must also work for a replica, which starts in the cgroup that this program has moved to
	if err != nil || got != dir {
		t.Fatalf("got %q, %v, want %q", got, err, dir)
	}
	syscall.Umask(0o077) // as in the systemd unit
	h, err := New(Options{Cgroup: dir})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	p, err := h.Start(t.Context(), Spec{Command: []string{"sleep", "600"}, Limits: CgroupLimits{Memory: 64 << 20, PIDs: 7, CPU: 0.5}})
	if err != nil {
		t.Fatal(err)
	}
	if p.Scope() != ScopeCgroup || len(p.cgroup.members()) != 1 {
		t.Errorf("scope %v, members %v", p.Scope(), p.cgroup.members())
	}
	if info, err := os.Stat(p.cgroup.path); err != nil || info.Mode().Perm() != 0o755 {
		t.Errorf("got %v, %v, want a cgroup that every user can read", info, err)
	}
	has, err := os.ReadFile(filepath.Join(dir, "cgroup.controllers"))
	if err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{"memory.max": "67108864", "pids.max": "7", "cpu.max": "50000 100000"} {
		controller, _, _ := strings.Cut(file, ".")
		if !strings.Contains(string(has), controller) {
			t.Logf("%s is not tested: this machine has its controller with cgroup v1", file)
			continue
		}
		if value, err := os.ReadFile(filepath.Join(p.cgroup.path, file)); err != nil || strings.TrimSpace(string(value)) != want {
			t.Errorf("%s: got %q, %v, want %q", file, value, err, want)
		}
	}
}
