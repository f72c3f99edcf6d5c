package control

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/magne-actors/magne-actors/internal/statedir"
	"github.com/magne-actors/magne-actors/internal/workdir"
)

// This file moves a default socket to the user's cache directory if its own directory cannot hold or
// protect one, as on a Windows drive under WSL. A path that the user has chosen is never moved.

// UsableSocket returns the default socket path, or its fallback if only that can be used. If neither can,
// it returns path, so that the caller's error names the usual place.
func UsableSocket(path string) string {
	if canListen(path) {
		return path
	}
	other := fallback(path)
	if other == "" || os.MkdirAll(filepath.Dir(other), 0o700) != nil {
		return path
	}
	if !isPrivate(filepath.Dir(other)) || !canListen(other) {
		return path
	}
	return other
}

// canListen reports whether a socket beside path can be created and closed to other users. Only an
// attempt shows whether the file system supports that.
func canListen(path string) bool {
	if checkPath(path) != nil || prepareDir(path) != nil {
		return false
	}
	name := ("." + rand.Text())[:len(statedir.SocketName)] // a longer name could exceed maxPath
	probe := filepath.Join(filepath.Dir(path), name)
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: probe})
	if err != nil {
		_ = os.Remove(probe) // some file systems leave a regular file
		return false
	}
	defer l.Close()
	if os.Chmod(probe, 0o600) != nil {
		return false
	}
	info, err := os.Lstat(probe)
	return err == nil && info.Mode().Perm()&0o002 == 0
}

// fallback returns the fallback of a default socket path, or "" if the user has no safe place for it.
// Its name depends on the directory of path, so that each project keeps its own sockets.
func fallback(path string) string {
	cache, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	dir := filepath.Join(cache, fmt.Sprintf("magne-sockets-%d", os.Geteuid())) // sudo may keep HOME
	if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) && !isPrivate(dir) {
		return ""
	}
	// Windows drives and macOS ignore case, so two shells may spell one directory differently.
	sum := sha256.Sum256([]byte(strings.ToLower(workdir.Resolve(filepath.Dir(path)))))
	return filepath.Join(dir, fmt.Sprintf("%x-%s", sum[:8], filepath.Base(path)))
}

// withFallbacks returns the default socket paths, each followed by its fallback.
func withFallbacks(defaults []string) (all []string) {
	for _, path := range defaults {
		all = append(all, path)
		if other := fallback(path); other != "" {
			all = append(all, other)
		}
	}
	return all
}

// expectedSocket returns the path that a command tries if it has found no socket. It avoids a directory
// in which another user could create one.
func expectedSocket(path string) string {
	if other := fallback(path); other != "" && isReplaceable(path) {
		return other
	}
	return path
}

// isUntrusted reports whether a socket belongs to another user, and any user could have put it there.
func isUntrusted(path string) bool {
	info, err := os.Lstat(path)
	return isReplaceable(path) && (err != nil || !isOurs(info))
}

// isPrivate reports whether dir is a directory that only this user can open.
func isPrivate(dir string) bool {
	info, err := os.Lstat(dir)
	return err == nil && info.IsDir() && info.Mode().Perm()&0o077 == 0 && isOurs(info)
}
