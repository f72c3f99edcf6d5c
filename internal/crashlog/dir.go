package crashlog

import (
	"os"
	"path/filepath"
	"strconv"

	"github.com/magne-actors/magne-actors/internal/filelock"
)

// DefaultDir returns the directory for a program that has none of its own.
func DefaultDir() string {
	dir, err := os.UserCacheDir()
	if err != nil {
		return filepath.Join(os.TempDir(), "magne-actors-running-"+strconv.Itoa(os.Getuid()))
	}
	return filepath.Join(dir, "magne-actors", "running")
}

// New reports whether the directory did not exist before Open.
func (l *Log) New() bool { return l != nil && l.isNew }

// Lasting reports whether the directory is writable and has outlasted a process. The log can then be
// expected to show each crash.
func (l *Log) Lasting() bool { return l != nil && l.lasting }

// prepareDir creates the directory, or finds out whether it lasts. Its existence does not show that,
// because another replica may just have created it. The creator therefore keeps it locked.
func (l *Log) prepareDir() {
	if dir, err := os.Open(l.dir); err == nil {
		l.lasting = filelock.Shared(dir) == nil && isWritable(l.dir)
		_ = dir.Close() // it was only locked
		return
	}
	l.isNew = true
	_ = os.MkdirAll(l.dir, 0o700) // the first write reports the error
	if dir, err := os.Open(l.dir); err == nil {
		_ = filelock.Exclusive(dir) // another replica may have created and locked it too
		l.created = dir
	}
}

// isWritable writes a byte, because a full disk may still have room for an empty file.
func isWritable(dir string) bool {
	f, err := os.CreateTemp(dir, "")
	if err != nil {
		return false
	}
	defer func() { _ = os.Remove(f.Name()) }()
	_, err = f.Write([]byte{0})
	return f.Close() == nil && err == nil
}
