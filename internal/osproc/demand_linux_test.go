//go:build !portable

package osproc

import (
	"os"
	"os/exec"
	"testing"
)

func TestCPUDemandIncludesChildrenThatHaveExited(t *testing.T) {
	before, ok := CPUDemand(os.Getpid())
	if !ok {
		t.Skip("the kernel has no scheduler statistics")
	}
	child := exec.CommandContext(t.Context(), "sh", "-c", "i=0; while [ $i -lt 50000 ]; do i=$((i+1)); done")
	if err := child.Run(); err != nil {
		t.Fatal(err)
	}
	after, _ := CPUDemand(os.Getpid())
	if want := exitedWeight * (child.ProcessState.UserTime() - 2*tick); after-before < want {
		t.Errorf("got %v, want at least %v", after-before, want)
	}
	if _, ok := CPUDemand(child.Process.Pid); ok {
		t.Error("got a figure for a process that is gone")
	}
}
