package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/admin/localdata"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/statedir"
	"github.com/magne-actors/magne-actors/internal/workdir"
)

// usualInstance returns a client for a command that has no configuration file, as beside `run PROGRAM`.
func usualInstance(ctx context.Context, stderr io.Writer) (control.Client, error) {
	if socket := os.Getenv("MAGNE_CONTROL_SOCKET"); socket != "" {
		return control.Client{Socket: socket}, nil
	}
	here := control.NewOrigin("-")
	socket := control.DefaultSocket(os.Getenv)
	if statedir.FromEnv() != "" {
		return find(ctx, here, socket)
	}
	if project := projectOf(here.Dir); project != "" {
		return findInProject(ctx, here.Dir, project, socket)
	}
	c, err := find(ctx, here, socket)
	if err == nil && filepath.IsAbs(socket) { // all of the user's projects share that directory
		err = checkIfElsewhere(ctx, stderr, c, here.Dir)
	}
	return c, err
}

// projectOf returns dir or its nearest parent that has the embedded broker's data, or "".
func projectOf(dir string) string {
	return nearestWith(dir, filepath.Join(localdata.DirName, "lock"), filepath.Join(localdata.DirName, localdata.StoreName))
}

// applicationOf returns dir or its nearest parent that looks like the root of an application, or "".
func applicationOf(dir string) string {
	return nearestWith(dir, "tasks.py", "manage.py", "pyproject.toml", "requirements.txt", "package.json", "go.mod")
}

// nearestWith returns dir or its nearest parent below the home directory that has one of the files, or "".
func nearestWith(dir string, files ...string) string {
	home, _ := os.UserHomeDir() // then the search ends at the root
	for !slices.ContainsFunc(files, func(file string) bool { return exists(filepath.Join(dir, file)) }) {
		dir = filepath.Dir(dir)
		if dir == home || dir == filepath.Dir(dir) {
			return ""
		}
	}
	return dir
}

func findInProject(ctx context.Context, dir, project, socket string) (control.Client, error) {
	c, err := control.FindInProject(ctx, dir, project, socket, relative(dir, filepath.Join(project, statedir.SocketName)))
	switch {
	case errors.Is(err, control.ErrOtherInstance):
		return c, otherProject(err)
	case err != nil:
		return c, exit.UsageError(err, "select one with --socket")
	}
	return c, nil
}

// relative shortens the path of a socket, whose length is limited.
func relative(dir, path string) string {
	short, err := filepath.Rel(workdir.Resolve(dir), workdir.Resolve(path))
	if err != nil {
		return path
	}
	return short
}

func otherProject(err error) error {
	return exit.Failed(exit.CodeUnreachable, err, "start this project with `magne-actors run`, or select the other instance with --socket")
}

// checkIfElsewhere handles an instance that was started in an unrelated directory. It refuses that of another
// application, and otherwise says which one the command acts on.
func checkIfElsewhere(ctx context.Context, stderr io.Writer, c control.Client, dir string) error {
	s, _ := c.Status(ctx) // the command reports an instance that does not answer
	if s == nil || s.Dir == "" || filepath.IsLocal(relative(s.Dir, dir)) {
		return nil
	}
	application := applicationOf(dir)
	repository := cmp.Or(nearestWith(dir, ".git"), application)
	if application != "" && s.WithoutFile() && !filepath.IsLocal(relative(repository, s.Dir)) {
		return otherProject(fmt.Errorf("%w in %s; only the socket %s answers, and %w, started in %s",
			control.ErrUnreachable, application, c.Socket, control.ErrOtherInstance, s.Dir))
	}
	fmt.Fprintf(stderr, "using the instance in %s\n", display.Printable(s.Dir))
	return nil
}

// DataDir returns where an instance without a configuration file keeps its data.
func DataDir() string {
	parent := cmp.Or(string(statedir.FromEnv()), projectOf(control.NewOrigin("-").Dir))
	return filepath.Join(parent, localdata.DirName)
}

// startingAdvice is for a command that finds no instance although isStarting is true.
const startingAdvice = "the instance of this directory may still be starting: try again in a moment, or name its control socket with --socket"

// isStarting reports whether an instance has the data directory open. Its control socket comes later.
func isStarting() bool { return embedded.InUse(DataDir()) && !exists(SoloSocket(DataDir())) }
