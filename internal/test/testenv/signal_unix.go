//go:build unix

package testenv

import "syscall"

const (
	sigStop = syscall.SIGSTOP
	sigCont = syscall.SIGCONT
)

// OwnSession returns attributes that start a server in a new session, like a system service, so that
// Ctrl-C does not reach it. This also matters for benchmarks: Linux may divide CPU time equally among
// sessions (autogroup), and each worker process has its own. Servers that shared our session would
// together get only as much CPU as one worker.
func OwnSession() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

func kill(pid int, sig syscall.Signal) error { return syscall.Kill(pid, sig) }
