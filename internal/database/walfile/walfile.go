package walfile

import (
	"cmp"
	"errors"
	"io/fs"
	"os"

	"github.com/magne-actors/magne-actors/internal/filesys"
)

// Rewrite writes the whole log at path again, and waits for the disk. The caller must hold the database's write lock.
// A log that does not exist needs nothing.
func Rewrite(path string) (err error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, file.Close()) }()
	info, err := file.Stat()
	if err != nil || info.Size() == 0 {
		return err
	}
	if err := filesys.WriteAgain(filesys.OSFile{File: file}, 0, info.Size()); err != nil {
		return err
	}
	return file.Sync()
}

// Watcher learns of failed writes that SQLite does not report, such as those of its automatic checkpoints. Only
// Linux tells it of them. The zero value watches no file.
type Watcher struct{ file *os.File }

// Watch begins to watch the log at path, unless w already watches a log or there is none.
func (w *Watcher) Watch(path string) (err error) {
	if w.file != nil || !reportsToAllReaders {
		return nil
	}
	if w.file, err = os.Open(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Check returns an error if a write has failed since Watch or the last Check.
func (w *Watcher) Check() error {
	if w.file == nil {
		return nil
	}
	if err := writeError(w.file); err != nil {
		return &fs.PathError{Op: "write", Path: w.file.Name(), Err: err}
	}
	return nil
}

// Close stops watching.
func (w *Watcher) Close() {
	if w.file != nil {
		_ = w.file.Close() // nothing was written through it
		w.file = nil
	}
}
