//go:build unix

package crashlog

import (
	"os"
	"syscall"
)

// lock takes a lock on f that ends with the process, and reports whether it did.
func lock(f *os.File) bool { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil }
