package store

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/magne-actors/magne-actors/internal/filesys"
)

type (
	fsys = filesys.FS
	file = filesys.File
)

// permanentError is an error after which the store must not continue, even if the cause is a full disk.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// isFull reports whether an operation failed because there is no space, and can be tried again.
func isFull(err error) bool {
	_, permanent := errors.AsType[permanentError](err)
	return !permanent && (errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT))
}

// openError is a failure to open a file. Unlike a failed write, it has not touched any data.
type openError struct{ err error }

func (e *openError) Error() string { return "store: create: " + e.err.Error() }
func (e *openError) Unwrap() error { return e.err }

func isOpenError(err error) bool {
	_, ok := errors.AsType[*openError](err)
	return ok
}

// removeFile removes a file, unless it is missing already.
func removeFile(in fsys, dir, name string) error {
	if err := in.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("store: %w", err)
	}
	return nil
}

// removePartial removes a file that could not be completed because of cause. It returns cause, unless the
// removal fails for another reason than a full disk.
func removePartial(in fsys, dir, name string, cause error) error {
	if err := removeFile(in, dir, name); err != nil && !isFull(err) {
		return err
	}
	return cause
}

// keptDirFS keeps the data directory open, so that syncing it needs no free file descriptor. A failed open
// after a rename or a deletion could not be undone.
type keptDirFS struct {
	fsys
	dir filesys.Dir
}

func (f keptDirFS) OpenDir(string) (filesys.Dir, error) { return keptDir{f.dir}, nil }

type keptDir struct{ filesys.Dir }

func (keptDir) Close() error { return nil }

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
