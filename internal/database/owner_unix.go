//go:build linux || darwin

package database

import (
	"errors"
	"os"
	"syscall"
)

// diskSpace returns the sizes in bytes of the file system that holds path, or zeros if they are unknown.
func diskSpace(path string) (free, total int64) {
	var disk syscall.Statfs_t
	if syscall.Statfs(path, &disk) != nil {
		return 0, 0
	}
	blocks := disk.Bavail
	if os.Geteuid() == 0 { // root may use the reserved blocks
		blocks = disk.Bfree
	}
	size := uint64(disk.Bsize)
	const most = 1 << 60 // network file systems report 8 EiB
	return int64(min(blocks*size, most)), int64(min(disk.Blocks*size, most))
}

// deniedByOwner reports whether a file belongs to another user, who does not let this one read and write it. It
// does not open the file, because closing it would release SQLite's locks.
func deniedByOwner(path string) (owner int, denied bool) {
	var file syscall.Stat_t
	if syscall.Stat(path, &file) != nil || int(file.Uid) == os.Geteuid() {
		return 0, false
	}
	const readAndWrite = 4 | 2
	return int(file.Uid), errors.Is(syscall.Access(path, readAndWrite), syscall.EACCES)
}
