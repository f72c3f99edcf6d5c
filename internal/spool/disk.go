package spool

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/magne-actors/magne-actors/internal/filelock"
	"github.com/magne-actors/magne-actors/internal/filesys"
)

// disk is the file system of a spool. Tests replace it to inject faults.
type disk interface {
	filesys.FS
	// Names is like List, and also has the entries that are not regular files.
	Names(dir string) ([]string, error)
	Lstat(path string) (fs.FileInfo, error)
	// Lock is filelock.Exclusive.
	Lock(filesys.File) error
}

type osDisk struct{ filesys.OS }

func (osDisk) Names(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

func (osDisk) Lstat(path string) (fs.FileInfo, error) { return os.Lstat(path) }

func (osDisk) Lock(f filesys.File) error { return filelock.Exclusive(f.(filesys.OSFile).File) }

func readAll(f filesys.File) ([]byte, error) {
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	text := make([]byte, size)
	n, err := f.ReadAt(text, 0)
	if errors.Is(err, io.EOF) { // its owner has truncated it meanwhile
		err = nil
	}
	return text[:n], err
}
