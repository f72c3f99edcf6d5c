//go:build unix

package testenv

import "syscall"

const (
	sigStop = syscall.SIGSTOP
	sigCont = syscall.SIGCONT
)

// OwnSession starts a server as a service is started. A Ctrl-C does not reach it. And Linux may
// share the processors out by session (autogroup): in ours, all servers together would get as much
// as one worker process, which has its own.
func OwnSession() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

func kill(pid int, sig syscall.Signal) error { return syscall.Kill(pid, sig) }
