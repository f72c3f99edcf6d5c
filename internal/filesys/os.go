package filesys

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// OS is the operating system's file system.
type OS struct{}

// OSFile is a File of the operating system.
type OSFile struct{ *os.File }

// Open implements FS.
func (OS) Open(name string, flag int) (File, error) {
	f, err := os.OpenFile(name, flag, 0o600)
	if err != nil {
		return nil, err
	}
	return OSFile{f}, nil
}

// Rename implements FS.
func (OS) Rename(from, to string) error { return os.Rename(from, to) }

// Remove implements FS.
func (OS) Remove(name string) error { return os.Remove(name) }

// OpenDir implements FS.
func (OS) OpenDir(dir string) (Dir, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	return d, nil
}

// List implements FS.
func (OS) List(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if e.Type().IsRegular() {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// MakeDir implements FS.
func (o OS) MakeDir(dir string) error {
	parent := filepath.Dir(dir)
	switch info, err := os.Stat(dir); {
	case err == nil && info.IsDir():
		return nil
	case err == nil:
		return &fs.PathError{Op: "mkdir", Path: dir, Err: syscall.ENOTDIR}
	case parent == dir: // this user may not search the working directory
		return err
	}
	if err := o.MakeDir(parent); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return SyncDir(o, parent)
}

// Size implements File.
func (f OSFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// HasPath reports false only if the file is certainly no longer at name. Any other error from the
// file system counts as true.
func (f OSFile) HasPath(name string) bool {
	there, err := os.Stat(name)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	own, err := f.Stat()
	return err != nil || os.SameFile(there, own)
}

// Sync implements File.
func (f OSFile) Sync() error { return datasync(f.File) }

// DropCache implements File.
func (f OSFile) DropCache(offset, length int64) error { return dropCache(f.File, offset, length) }

// Allocate implements File.
func (f OSFile) Allocate(size int64) error { return allocate(f.File, size) }

// writeZeros reserves disk space on file systems that do not support fallocate.
func writeZeros(f io.WriterAt, size int64) error {
	zeros := make([]byte, min(size, 1<<20))
	for off := int64(0); off < size; off += int64(len(zeros)) {
		if _, err := f.WriteAt(zeros[:min(int64(len(zeros)), size-off)], off); err != nil {
			return err
		}
	}
	return nil
}
