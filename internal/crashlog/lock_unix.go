//go:build unix

package crashlog

import (
	"os"
	"syscall"
)

// lock takes a lock on f that ends with the process, and reports whether it did.
func lock(f *os.File) bool { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil }

// lockShared is like lock, but several processes can hold this lock together.
func lockShared(f *os.File) bool {
	return syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) == nil
}
