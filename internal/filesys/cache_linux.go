//go:build amd64 || arm64 || loong64 || ppc64le || riscv64

package filesys

import (
	"os"
	"syscall"
)

// dontNeed is POSIX_FADV_DONTNEED. Other architectures have another value, or other arguments for the call.
const dontNeed = 4

func dropCache(f *os.File, offset, length int64) error {
	if err := datasync(f); err != nil { // only clean pages can be dropped
		return err
	}
	_, _, _ = syscall.Syscall6(syscall.SYS_FADVISE64, f.Fd(), uintptr(offset), uintptr(length), dontNeed, 0, 0) // a sandbox may refuse the call
	return nil
}
