package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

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
		nameIfElsewhere(ctx, stderr, c, here.Dir)
	}
	return c, err
}

// projectOf returns dir or its nearest parent below the home directory that has the embedded broker's data, or "".
func projectOf(dir string) string {
	home, _ := os.UserHomeDir() // then the search ends at the root
	for localdata.In(filepath.Join(dir, localdata.DirName)) == (localdata.Source{}) {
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
		return c, exit.Failed(exit.CodeUnreachable, err, "start this project with `magne-actors run`, or select the other instance with --socket")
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

// nameIfElsewhere says which instance a command acts on, if that was started in an unrelated directory.
func nameIfElsewhere(ctx context.Context, stderr io.Writer, c control.Client, dir string) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	s, err := c.Status(ctx)
	if err == nil && s.Dir != "" && !filepath.IsLocal(relative(s.Dir, dir)) {
		fmt.Fprintf(stderr, "using the instance in %s\n", display.Printable(s.Dir))
	}
}

// DataDir returns where an instance without a configuration file keeps its data.
func DataDir() string {
	parent := cmp.Or(string(statedir.FromEnv()), projectOf(control.NewOrigin("-").Dir))
	return filepath.Join(parent, localdata.DirName)
}
