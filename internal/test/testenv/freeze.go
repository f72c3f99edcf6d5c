package testenv

import "os"

// Freeze suspends a process with SIGSTOP. It is meant for Unix systems only.
func Freeze(p *os.Process) error { return p.Signal(sigStop) }

// Thaw resumes a frozen process with SIGCONT.
func Thaw(p *os.Process) error { return p.Signal(sigCont) }
