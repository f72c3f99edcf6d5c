package testenv

import "golang.org/x/sys/unix"

// memoryDir returns a directory in memory with room for several nodes, or "". In a container, /dev/shm
// often has only 64 MiB.
func memoryDir() string {
	const (
		dir     = "/dev/shm"
		minFree = 6 << 30
	)
	var fs unix.Statfs_t
	if unix.Access(dir, unix.W_OK) != nil || unix.Statfs(dir, &fs) != nil || fs.Bavail*uint64(fs.Bsize) < minFree {
		return ""
	}
	return dir
}
