package instance

import "syscall"

// killWithParent returns attributes that make the kernel kill a child process when the test binary
// dies.
func killWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
