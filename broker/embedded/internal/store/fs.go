package store

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/magne-actors/magne-actors/internal/filesys"
)

type (
	fsys = filesys.FS
	file = filesys.File
)

// isFull reports whether an operation failed because there is no space.
func isFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// noLock is the locker for a directory that needs no lock.
func noLock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// faultFS injects errors for tests. It calls fault before each operation that changes the disk, and
// fails the operation if fault returns an error.
type faultFS struct {
	fsys
	fault func(Op, string) error
}

type faultFile struct {
	file
	name  string
	fault func(Op, string) error
}

func (f faultFS) Open(name string, flag int) (file, error) {
	base := filepath.Base(name)
	if flag&os.O_CREATE != 0 {
		if err := f.fault(OpCreate, base); err != nil {
			return nil, err
		}
	}
	inner, err := f.fsys.Open(name, flag)
	if err != nil {
		return nil, err
	}
	return faultFile{inner, base, f.fault}, nil
}

func (f faultFS) Rename(from, to string) error {
	if err := f.fault(OpRename, filepath.Base(to)); err != nil {
		return err
	}
	return f.fsys.Rename(from, to)
}

func (f faultFS) Remove(name string) error {
	if err := f.fault(OpRemove, filepath.Base(name)); err != nil {
		return err
	}
	return f.fsys.Remove(name)
}

func (f faultFS) OpenDir(dir string) (filesys.Dir, error) {
	inner, err := f.fsys.OpenDir(dir)
	if err != nil {
		return nil, err
	}
	return faultDir{inner, filepath.Base(dir), f.fault}, nil
}

type faultDir struct {
	filesys.Dir
	name  string
	fault func(Op, string) error
}

func (d faultDir) Sync() error {
	if err := d.fault(OpSyncDir, d.name); err != nil {
		return err
	}
	return d.Dir.Sync()
}

func (f faultFile) WriteAt(p []byte, off int64) (int, error) {
	if err := f.fault(OpWrite, f.name); err != nil {
		// Write half of the data, as a disk that fills up might.
		n, _ := f.file.WriteAt(p[:len(p)/2], off)
		return n, err
	}
	return f.file.WriteAt(p, off)
}

func (f faultFile) Truncate(size int64) error {
	if err := f.fault(OpTruncate, f.name); err != nil {
		return err
	}
	return f.file.Truncate(size)
}

func (f faultFile) Sync() error {
	if err := f.fault(OpSync, f.name); err != nil {
		return err
	}
	return f.file.Sync()
}

func (f faultFile) Allocate(size int64) error {
	if err := f.fault(OpAllocate, f.name); err != nil {
		return err
	}
	return f.file.Allocate(size)
}
