//go:build linux || darwin

package database

import (
	"errors"
	"os"
	"syscall"
)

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
