//go:build unix

package control

import (
	"io/fs"
	"os"
	"syscall"
)

// protect restricts a socket to its owner.
func protect(fd uintptr) error { return syscall.Fchmod(int(fd), 0o600) }

// isOurs reports whether this user owns the file.
func isOurs(info fs.FileInfo) bool { return int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid() }
