package runcmd

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/sdkfiles"
	"github.com/magne-actors/magne-actors/internal/statedir"
)

// becomeUser implements --uid and --gid. HOME and the working directory usually still belong to root
// afterwards, so the Python package and the control socket may need a temporary directory, which
// cleanUp removes.
func becomeUser(user, group string) (cleanUp func(), err error) {
	cleanUp = func() {}
	if err := osproc.BecomeUser(user, group); err != nil || user == "" || statedir.FromEnv() != "" {
		return cleanUp, err
	}
	_, noCache := sdkfiles.InstallPython()
	noSocket := os.Getenv("MAGNE_CONTROL_SOCKET") == "" && !canCreate(control.DefaultSocket(os.Getenv))
	if noCache == nil && !noSocket {
		return cleanUp, nil
	}
	dir, err := os.MkdirTemp("", "magne-actors-")
	if err != nil {
		return cleanUp, fmt.Errorf("%w: %s", err, statedir.Advice)
	}
	if noCache != nil {
		_ = os.Setenv("XDG_CACHE_HOME", dir) // fails only for an invalid name
	}
	if noSocket {
		_ = os.Setenv("MAGNE_CONTROL_SOCKET", filepath.Join(dir, statedir.SocketName))
	}
	return func() { _ = os.RemoveAll(dir) }, nil
}

// canCreate reports whether this user may create a file next to path.
func canCreate(path string) bool {
	_ = os.Mkdir(filepath.Dir(path), 0o700) // it usually exists
	probe, err := os.MkdirTemp(filepath.Dir(path), ".magne-")
	return err == nil && os.Remove(probe) == nil
}
