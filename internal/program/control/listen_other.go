//go:build !unix

package control

import "io/fs"

// protect does nothing: closeToOthers is for Linux.
func protect(uintptr) error { return nil }

// isOurs returns true, because these systems do not report a file's owner.
func isOurs(fs.FileInfo) bool { return true }
