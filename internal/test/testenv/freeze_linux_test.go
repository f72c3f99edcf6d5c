package testenv

import (
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
)

func TestFreezeReturnsWhenAllThreadsHaveStopped(t *testing.T) {
	if os.Getenv("TESTENV_FREEZE") == "1" {
		_, _ = io.Copy(io.Discard, os.Stdin)
		return
	}
	// The child is this test binary, because a Go program has several threads.
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), "TESTENV_FREEZE=1")
	_, err := cmd.StdinPipe() // the child runs until this pipe closes
	check(t, err)
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	Eventually(t, "the child to have several threads", func() bool { return len(threadStatFiles(cmd.Process.Pid)) > 2 })
	for round := range 100 {
		check(t, Freeze(cmd.Process))
		// The kernel reports a stop to the parent only when the last thread has stopped.
		var status syscall.WaitStatus
		_, err := syscall.Wait4(cmd.Process.Pid, &status, syscall.WUNTRACED|syscall.WNOHANG, nil)
		check(t, err)
		if !status.Stopped() {
			t.Fatalf("round %d: Freeze returned before the process had stopped", round)
		}
		check(t, Thaw(cmd.Process))
	}
}

func TestFreezeDoesNotWaitForAProcessThatHasExited(t *testing.T) {
	cmd := exec.Command("true")
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	Eventually(t, "the process to exit", func() bool { return !hasActiveThread(cmd.Process.Pid) })
	check(t, Freeze(cmd.Process))
}
