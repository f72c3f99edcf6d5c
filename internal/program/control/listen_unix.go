//go:build unix

package control

import "syscall"

// protect restricts a socket to its owner.
func protect(fd uintptr) error { return syscall.Fchmod(int(fd), 0o600) }
