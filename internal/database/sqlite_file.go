package database

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/magne-actors/magne-actors/internal/database/dbfault"
)

// SQLite keeps writing to a file that has been deleted, and the data is lost when the process exits.
// This file notices that, saves the data while the file is still open, and restores it at the next start.

// ErrCannotCreate is wrapped by the error for an SQLite file that is missing and cannot be created.
var ErrCannotCreate = errors.New("unable to open database file")

// savedSuffix ends the name of the copy of a deleted database.
const savedSuffix = ".saved"

// Files returns the names of the files of an SQLite database. The first is the database itself.
func Files(path string) []string { return []string{path, path + "-wal", path + "-shm"} }

// ownFile is the driver.Connector for an SQLite database that belongs to magne-actors.
type ownFile struct {
	connector driver.Connector
	path      string

	mu     sync.Mutex
	held   *sql.DB       // one connection that keeps the files open; nil before the first Connect
	opened []fs.FileInfo // of Files
	saved  bool          // the database was deleted, and its copy has been written
}

// ownFileDriver lets the store call CheckFile and LimitGrowth without importing this package.
type ownFileDriver struct {
	driver.Driver
	file *ownFile
}

func (ownFileDriver) Configured() {}

// CheckFile returns an error if writes to the database would be lost when the process exits.
func (d ownFileDriver) CheckFile(ctx context.Context) error { return d.file.check(ctx) }

func (f *ownFile) Driver() driver.Driver { return ownFileDriver{f.connector.Driver(), f} }

// Connect fails if the new connection would use other files than the earlier ones.
func (f *ownFile) Connect(ctx context.Context) (driver.Conn, error) {
	if err := f.check(ctx); err != nil {
		return nil, err
	}
	return f.connector.Connect(ctx)
}

// Close is called when the sql.DB is closed.
func (f *ownFile) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.held == nil {
		return nil
	}
	_ = f.compare(context.Background()) // saves a file that was deleted after the last check
	return f.held.Close()
}

func (f *ownFile) check(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.held == nil {
		return f.open(ctx)
	}
	// A copy may take longer than a statement, and an interrupted connection would be closed.
	return f.compare(context.WithoutCancel(ctx))
}

func (f *ownFile) open(ctx context.Context) error {
	if err := restoreOrCreate(f.path); err != nil {
		return fmt.Errorf("%w: %w", ErrCannotCreate, err)
	}
	held := sql.OpenDB(f.connector)
	if _, err := held.ExecContext(ctx, "PRAGMA schema_version"); err != nil { // a read creates the -wal and -shm files
		return errors.Join(ExplainOwner(f.path, err), held.Close())
	}
	f.held = held
	for _, name := range Files(f.path) {
		info, _ := os.Stat(name) // if path is a symbolic link, the other files are elsewhere and are not checked
		f.opened = append(f.opened, info)
	}
	return nil
}

// restoreOrCreate makes sure that the database's file exists. SQLite would let other users read a file
// that it creates. It gives the -wal and -shm files the mode of the database.
func restoreOrCreate(path string) error {
	saved := path + savedSuffix
	switch {
	case !isMissing(path):
		_ = os.Rename(saved, path+".old") // if there is a copy, it must not be restored when it is out of date
		return nil
	case !isMissing(saved):
		for _, name := range Files(path)[1:] { // the log of the deleted file would corrupt the copy
			if err := os.RemoveAll(name); err != nil {
				return err
			}
		}
		return os.Rename(saved, path)
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return file.Close()
}

func isMissing(name string) bool {
	_, err := os.Stat(name)
	return errors.Is(err, fs.ErrNotExist)
}

// hasChanged reports whether the file with this index in Files is certainly not the one that was opened.
func (f *ownFile) hasChanged(index int) bool {
	if f.opened[index] == nil {
		return false
	}
	now, err := os.Stat(Files(f.path)[index])
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return !os.SameFile(now, f.opened[index])
}

// compare returns an error if one of the files has changed, after it has saved what a restart needs.
func (f *ownFile) compare(ctx context.Context) error {
	changed := f.hasChanged(0)
	switch {
	case changed && isMissing(f.path):
		return withSaveError(dbfault.ErrDeleted, f.save(ctx))
	case changed:
		_ = f.checkpoint(ctx) // completes the old file, in case it was only moved
		return errors.Join(dbfault.ErrReplaced, f.removeOwnLog())
	case f.hasChanged(1) || f.hasChanged(2):
		return withSaveError(dbfault.ErrLogGone, f.checkpoint(ctx))
	case f.saved: // the files have been put back
		f.saved = false
		return os.RemoveAll(f.path + savedSuffix)
	}
	return nil
}

// removeOwnLog deletes the -wal and -shm files if they belong to the old database. SQLite would apply
// them to the file that has replaced it.
func (f *ownFile) removeOwnLog() (err error) {
	for i, name := range Files(f.path) {
		if i > 0 && !f.hasChanged(i) {
			err = errors.Join(err, os.RemoveAll(name))
		}
	}
	return err
}

// withSaveError adds to a fault why the data could not be saved, if err is not nil.
func withSaveError(fault, err error) error {
	if err != nil {
		return fmt.Errorf("%w, and %w: %w", fault, dbfault.ErrNotSaved, err)
	}
	return fault
}

// checkpoint copies the write-ahead log into the database.
func (f *ownFile) checkpoint(ctx context.Context) error {
	var busy, pages, copied int
	err := f.held.QueryRowContext(ctx, "PRAGMA wal_checkpoint(FULL)").Scan(&busy, &pages, &copied)
	if err == nil && busy != 0 {
		return errors.New("another connection has locked the database")
	}
	return err
}

// save writes a copy of the deleted database, unless it has done so already.
func (f *ownFile) save(ctx context.Context) error {
	saved := f.path + savedSuffix
	if f.saved && !isMissing(saved) {
		return nil
	}
	file, err := os.CreateTemp(filepath.Dir(saved), filepath.Base(saved)+"-*")
	if err != nil {
		return errors.Unwrap(err) // without the random name, so that the warning stays the same
	}
	defer func() { _ = os.Remove(file.Name()) }()
	_, err = f.held.ExecContext(ctx, "VACUUM INTO ?", file.Name())
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	f.saved = true
	return os.Rename(file.Name(), saved)
}
