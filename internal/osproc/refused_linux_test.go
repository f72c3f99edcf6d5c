//go:build !portable

package osproc_test

import (
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/magne-actors/magne-actors/internal/osproc"
)

const ownProcessVariable = "OSPROC_TEST_OWN_PROCESS"

func inOwnProcess() bool { return os.Getenv(ownProcessVariable) != "" }

// runInOwnProcess runs the test t again in a new process, where inOwnProcess is true.
func runInOwnProcess(t *testing.T) {
	t.Helper()
	runTests(t, t.Name())
}

// runTests runs the tests that match pattern in a new process. wrapper is a command that starts it, if any.
func runTests(t *testing.T, pattern string, wrapper ...string) {
	t.Helper()
	args := slices.Concat(wrapper, []string{os.Args[0], "-test.run=^(" + pattern + ")$"})
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), ownProcessVariable+"=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// refuse makes a system call fail in this program. That cannot be undone, so use runInOwnProcess.
func refuse(t *testing.T, call uint32, with unix.Errno) {
	t.Helper()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // loads the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(with)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(&program))); errno != 0 {
		t.Fatal(errno)
	}
}

func TestDescriptorsWithoutCloseRange(t *testing.T) {
	if !inOwnProcess() {
		runInOwnProcess(t)
		return
	}
	refuse(t, unix.SYS_CLOSE_RANGE, unix.EINVAL) // as Linux 5.10 does
	TestDescriptors(t)
}

func TestRefusedSubreaperNamesEmulation(t *testing.T) {
	if !inOwnProcess() {
		runInOwnProcess(t)
		return
	}
	refuse(t, unix.SYS_PRCTL, unix.EINVAL) // as qemu's user mode does
	if _, err := osproc.New(osproc.Options{}); err == nil || !strings.Contains(err.Error(), "emulator") {
		t.Errorf("got %v, want an error that names an emulator as the cause", err)
	}
}
