package control

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/magne-actors/magne-actors/internal/statedir"
)

// maxPath is the longest socket path in bytes, without the terminating zero: 107 on Linux, and 103 on
// macOS and the BSDs.
const maxPath = len(syscall.RawSockaddrUnix{}.Path) - 1

// DefaultSocket is where an instance listens, and where a client looks, when
// neither the configuration nor the command line says so:
//
//	$MAGNE_STATE_DIR/run/magne.sock            if MAGNE_STATE_DIR is set
//	$XDG_RUNTIME_DIR/magne-actors/magne.sock   if XDG_RUNTIME_DIR is an absolute path of a directory
//	magne.sock                                 in the working directory otherwise
//
// Further instances listen on numbered paths beside it; see FreeSocket and Find. UsableSocket replaces a
// path that cannot be used. getenv is os.Getenv outside tests.
func DefaultSocket(getenv func(string) string) string {
	if state := strings.TrimRight(getenv(statedir.Variable), "\r\n"); state != "" {
		return statedir.Dir(state).Socket(statedir.SocketName)
	}
	dir := getenv("XDG_RUNTIME_DIR")
	if !filepath.IsAbs(dir) {
		return "magne.sock"
	}
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return "magne.sock" // the variable is left over from another login (sudo -E, su)
	}
	return filepath.Join(dir, "magne-actors", "magne.sock")
}

// checkPath rejects an invalid socket path with a clearer error than the kernel's "invalid argument".
func checkPath(path string) error {
	switch {
	case path == "":
		return errors.New("control: no socket path")
	case strings.HasPrefix(path, "@"):
		return fmt.Errorf("control: socket %q: an abstract socket has no file mode that protects it", path)
	case strings.ContainsRune(path, 0):
		return fmt.Errorf("control: socket %q: zero byte in the path", path)
	case len(path) > maxPath:
		return fmt.Errorf("control: socket %q: %w: %d bytes, a unix socket's path may have %d; choose a shorter control.socket",
			path, ErrAddress, len(path), maxPath)
	}
	return nil
}

// prepareDir makes the socket's directory when only its last element is
// missing, and refuses one in which other users could replace the socket.
func prepareDir(path string) error {
	dir := filepath.Dir(path)
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("control: make the directory of socket %q: %w", path, err)
	}
	info, err := os.Stat(dir)
	if err != nil {
		return fmt.Errorf("control: socket %q: %w", path, err)
	}
	if !info.IsDir() {
		return fmt.Errorf("control: socket %q: %s is not a directory", path, dir)
	}
	if isReplaceable(path) {
		return fmt.Errorf("control: socket %q: every user may replace files in %s; chmod o-w it or choose another control.socket", path, dir)
	}
	return nil
}

// isReplaceable reports whether every user may replace the file at path.
func isReplaceable(path string) bool {
	dir, err := os.Stat(filepath.Dir(path))
	return err == nil && dir.Mode().Perm()&0o002 != 0 && dir.Mode()&fs.ModeSticky == 0
}
