package multiproc

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/magne-actors/magne-actors/internal/filelock"
)

const (
	maxSocket = len(syscall.RawSockaddrUnix{}.Path) - 1 // the longest path of a Unix socket, in bytes
	dirPrefix = "magne-copies-"
	lockName  = "lock" // the file that stays locked while the directory is in use
)

// Dir is a directory for the replicas' control sockets. Only the current user can access it.
type Dir struct {
	Path string
	lock *os.File
}

// MakeDir creates a Dir in the first of the given directories that is writable and whose path is
// short enough for a socket. It also removes the directories that killed instances have left there.
func MakeDir(in ...string) (*Dir, error) {
	err := errors.New("no absolute directory was given for the replicas' sockets")
	for _, base := range in {
		if !filepath.IsAbs(base) {
			continue
		}
		removeStale(base)
		var d *Dir
		if d, err = makeDir(base); err == nil {
			return d, nil
		}
	}
	return nil, err
}

func makeDir(base string) (*Dir, error) {
	path, err := os.MkdirTemp(base, dirPrefix)
	if err != nil {
		return nil, err
	}
	d := &Dir{Path: path}
	if n := len(socketPath(path, 1000)); n > maxSocket {
		err = fmt.Errorf("%s: a socket in it would have a path of %d bytes, and the limit is %d", base, n, maxSocket)
	} else {
		err = d.hold()
	}
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// hold locks the directory to mark it as in use. The lock file gets its final name only after it is
// locked, so that removeStale cannot mistake the directory for an abandoned one.
func (d *Dir) hold() (err error) {
	name := filepath.Join(d.Path, lockName)
	if d.lock, err = os.OpenFile(name+".new", os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600); err != nil {
		return err
	}
	if err := filelock.Exclusive(d.lock); err != nil {
		return fmt.Errorf("replicas: lock %s: %w", d.Path, err)
	}
	return os.Rename(name+".new", name)
}

// Close removes the directory and its contents.
func (d *Dir) Close() error {
	err := os.RemoveAll(d.Path)
	if d.lock != nil {
		err = errors.Join(err, d.lock.Close())
	}
	return err
}

// removeStale removes the directories in base whose lock is free, which means that their process has
// died. It skips those that it cannot open, which belong to other users.
func removeStale(base string) {
	list, _ := filepath.Glob(filepath.Join(base, dirPrefix+"*", lockName))
	for _, name := range list {
		f, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			continue
		}
		if filelock.Exclusive(f) == nil {
			_ = os.RemoveAll(filepath.Dir(name)) // the next start tries again
		}
		_ = f.Close()
	}
}

func socketPath(dir string, number int) string {
	return filepath.Join(dir, strconv.Itoa(number)+".sock")
}
