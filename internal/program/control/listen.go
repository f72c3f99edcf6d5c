package control

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/internal/align"
	"github.com/magne-actors/magne-actors/internal/filelock"
	"github.com/magne-actors/magne-actors/internal/statedir"
)

// ErrInUse says that another process answers on the socket.
var ErrInUse = errors.New("another instance is listening there")

// probeTimeout bounds how long a connection attempt to an existing socket may
// take. A live server accepts in the kernel, so only a full backlog waits.
const probeTimeout = time.Second

// Check reports whether Serve could listen at path now, and creates the socket's directory if only
// its last element is missing. It lets a second instance or a wrong path fail with a clear error
// before any actor starts. The error wraps ErrInUse if another process listens there.
func Check(path string) error {
	if err := checkPath(path); err != nil {
		return err
	}
	if err := prepareDir(path); err != nil {
		return err
	}
	if _, err := stale(path); err != nil {
		return err
	}
	if dir := filepath.Dir(path); !statedir.Writable(dir) {
		return fmt.Errorf("control: socket %q: this user may not write into %s", path, dir)
	}
	return nil
}

// socket is a net.Listener on a unix socket that keeps working when its file is removed and
// recreated.
type socket struct {
	path string
	now  atomic.Pointer[bound]
}

// bound is a listener and the identity of its socket file. The identity keeps the owner from removing
// another process's file on exit.
type bound struct {
	*net.UnixListener
	file fs.FileInfo
}

// fileCheckInterval is how often a socket checks that its file still exists.
const fileCheckInterval = 5 * time.Second

// Accept implements net.Listener.
func (s *socket) Accept() (net.Conn, error) {
	for {
		l := s.now.Load()
		conn, err := l.Accept()
		if err == nil || l == s.now.Load() {
			return conn, err
		}
	}
}

// Close implements net.Listener.
func (s *socket) Close() error { return s.now.Load().Close() }

// Addr implements net.Listener.
func (s *socket) Addr() net.Addr { return s.now.Load().Addr() }

// watchFile recreates the socket file whenever it has been removed, for example by a /tmp cleaner. It
// runs until ctx ends.
func (s *socket) watchFile(ctx context.Context, log *slog.Logger) {
	var said string
	for {
		select {
		case <-align.Next(fileCheckInterval):
		case <-ctx.Done():
			return
		}
		made, err := s.renew(ctx)
		switch {
		case err != nil && err.Error() != said && ctx.Err() == nil:
			said = err.Error()
			log.Error("the control socket was removed and cannot be recreated; retrying periodically", "socket", s.path, "err", err)
		case made:
			log.Warn("the control socket was removed and has been recreated", "socket", s.path)
		}
	}
}

// renew listens again if nothing exists at the path. It never replaces a file that another process
// has put there.
func (s *socket) renew(ctx context.Context) (made bool, err error) {
	if _, err := os.Lstat(s.path); !errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	next, err := listen(ctx, s.path)
	if err != nil {
		return false, err
	}
	_ = s.now.Swap(next.now.Load()).Close()
	if ctx.Err() != nil {
		_ = s.Close() // a concurrent Close may have closed only the previous listener
	}
	return true, nil
}

// listen creates the socket at path. It locks the directory while it checks the path and binds.
// Without the lock, two processes that start together could both find the same stale file, and the
// second would remove the first one's new socket.
func listen(ctx context.Context, path string) (*socket, error) {
	if err := checkPath(path); err != nil {
		return nil, err
	}
	if err := prepareDir(path); err != nil {
		return nil, err
	}
	unlock, err := lockDir(ctx, path)
	if err != nil {
		return nil, err
	}
	defer unlock()

	old, err := stale(path)
	if err != nil {
		return nil, err
	}
	if old {
		if err := os.Remove(path); err != nil {
			return nil, fmt.Errorf("control: remove stale socket: %w", err)
		}
	}
	return bind(ctx, path)
}

// bind creates the socket file with mode 0600.
func bind(ctx context.Context, path string) (*socket, error) {
	lc := net.ListenConfig{Control: closeToOthers}
	l, err := lc.Listen(ctx, "unix", path)
	if err != nil {
		return nil, fmt.Errorf("control: listen on %q: %w", path, err)
	}
	ul := l.(*net.UnixListener)
	ul.SetUnlinkOnClose(false) // Close would unlink by name; remove checks the inode first
	b := &bound{UnixListener: ul}
	// Set the mode again, for systems where closeToOthers has no effect and for a umask that removed
	// the owner's permissions.
	if err = os.Chmod(path, 0o600); err == nil {
		b.file, err = os.Lstat(path)
	}
	if err != nil {
		_ = ul.Close()
		return nil, fmt.Errorf("control: protect socket: %w", err)
	}
	s := &socket{path: path}
	s.now.Store(b)
	return s, nil
}

// closeToOthers sets the mode of the socket before it is bound. Linux gives the
// file the mode of the socket's inode less the umask (unix_bind in
// net/unix/af_unix.c), so there is no moment at which it is open to others,
// and the process-wide umask stays alone.
func closeToOthers(_, _ string, c syscall.RawConn) error {
	if runtime.GOOS != "linux" {
		return nil
	}
	var err error
	if e := c.Control(func(fd uintptr) { err = protect(fd) }); e != nil {
		return e
	}
	return err
}

// stale reports whether path is a socket without a listener. It returns false if nothing is there,
// and an error if anything else is.
func stale(path string) (bool, error) {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("control: socket: %w", err)
	}
	if info.Mode()&fs.ModeSocket == 0 {
		return false, fmt.Errorf("control: socket %q: a file that is not a socket is there", path)
	}
	conn, err := net.DialTimeout("unix", path, probeTimeout)
	switch {
	case err == nil:
		_ = conn.Close()
		return false, fmt.Errorf("control: socket %q: %w", path, ErrInUse)
	case errors.Is(err, syscall.ECONNREFUSED):
		return true, nil
	case errors.Is(err, syscall.EAGAIN), errors.Is(err, os.ErrDeadlineExceeded):
		// The backlog is full: a process is listening but not accepting connections.
		return false, fmt.Errorf("control: socket %q: %w, but does not answer", path, ErrInUse)
	case errors.Is(err, fs.ErrNotExist):
		return false, nil // its owner removed it between Lstat and Dial
	}
	return false, fmt.Errorf("control: probe socket %q: %w", path, err)
}

// lockDir takes an exclusive advisory lock on the directory of path. It waits
// no longer than two seconds, because in a shared directory anybody may hold
// such a lock.
func lockDir(ctx context.Context, path string) (unlock func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return nil, fmt.Errorf("control: socket %q: %w", path, err)
	}
	retry := time.NewTicker(10 * time.Millisecond)
	defer retry.Stop()
	for {
		err = filelock.Exclusive(dir)
		if err == nil || !filelock.Available { // without locks, only the bind keeps two instances apart
			return func() { _ = dir.Close() }, nil // closing releases the lock
		}
		if !errors.Is(err, filelock.ErrLocked) {
			break
		}
		select {
		case <-retry.C:
			continue
		case <-ctx.Done():
		}
		break
	}
	_ = dir.Close()
	return nil, fmt.Errorf("control: lock the directory of socket %q: %w", path, err)
}

// remove closes the listener and removes the socket file if it is still ours.
func (s *socket) remove() {
	if now, err := os.Lstat(s.path); err == nil && os.SameFile(s.now.Load().file, now) {
		_ = os.Remove(s.path)
	}
	_ = s.Close()
}
