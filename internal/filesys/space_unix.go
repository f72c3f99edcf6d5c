//go:build linux || darwin

package filesys

import (
	"os"
	"syscall"
)

// Space implements FS.
func (OS) Space(path string) (free, total int64) {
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
