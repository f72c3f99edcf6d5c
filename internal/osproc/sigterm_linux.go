//go:build !portable

package osproc

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// This file detects a SIGTERM that was sent to every process, as systemd and Heroku do. A process that
// handles it and exits with 0 looks like one that has finished. But the guard gets that signal too, and
// has it blocked, so the kernel shows it as pending from then on.

const sigtermBit = 1 << (unix.SIGTERM - 1)

// blockSigterm blocks SIGTERM in the processes that this goroutine starts until it calls restore.
func blockSigterm() (restore func()) {
	runtime.LockOSThread()
	var blocked, before unix.Sigset_t
	blocked.Val[0] = sigtermBit
	_ = unix.PthreadSigmask(unix.SIG_BLOCK, &blocked, &before) // fails only for invalid arguments
	return func() {
		_ = unix.PthreadSigmask(unix.SIG_SETMASK, &before, nil)
		runtime.UnlockOSThread()
	}
}

// hasPendingSigterm is false if the signals of the process cannot be read.
func hasPendingSigterm(pid int) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "\nShdPnd:\t")
	hex, _, _ := strings.Cut(rest, "\n")
	mask, err := strconv.ParseUint(hex, 16, 64)
	return err == nil && mask&sigtermBit != 0
}
