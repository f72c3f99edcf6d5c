//go:build !unix

package control

// protect does nothing: closeToOthers is for Linux.
func protect(uintptr) error { return nil }
