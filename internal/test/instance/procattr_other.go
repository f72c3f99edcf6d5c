//go:build !linux

package instance

import "syscall"

// killWithParent returns nil: only Linux can kill a child process when the test binary dies.
func killWithParent() *syscall.SysProcAttr { return nil }
