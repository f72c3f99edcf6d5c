//go:build !linux

package filesys

import "os"

func datasync(f *os.File) error             { return f.Sync() }
func allocate(f *os.File, size int64) error { return writeZeros(f, size) }
