package connect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/statedir"
)

// serviceSocket is the control socket of the systemd unit that we ship.
const serviceSocket = "/run/magne-actors/magne.sock"

const serviceAnnotation = "may-use-service"

// AllowService lets a command use the systemd service when it finds no other instance. Call it only for
// commands that change nothing, because the user may have meant an instance that has stopped.
func AllowService(cmd *cobra.Command) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[serviceAnnotation] = "true"
}

// usualOrService is like usualInstance, but tries the service on the given socket last.
func usualOrService(ctx context.Context, stderr io.Writer, socket string) (control.Client, error) {
	c, err := usualInstance(ctx, stderr)
	if err != nil || exists(c.Socket) || !meansService(ctx, socket) {
		return c, err
	}
	fmt.Fprintf(stderr, "using the service at %s\n", socket)
	return control.Client{Socket: socket}, nil
}

// meansService reports whether the service runs, and nothing suggests that the user means another instance.
// Otherwise the service's health could be taken for that of a project that has stopped.
func meansService(ctx context.Context, socket string) bool {
	namesAnother := os.Getenv("MAGNE_CONTROL_SOCKET") != "" || os.Getenv("MAGNE_BROKER_EMBEDDED_DIR") != "" || statedir.FromEnv() != ""
	if !mayExist(socket) || namesAnother {
		return false
	}
	dir := control.NewOrigin("-").Dir
	if projectOf(dir) == "" && applicationOf(dir) == "" {
		return true
	}
	s, _ := control.Client{Socket: socket}.Status(ctx) // without an answer, the project is not known to be the service's
	return s != nil && s.Dir != "" && filepath.IsLocal(relative(s.Dir, dir))
}

// mayExist is like exists, but also true for a file in a directory that this user may not enter.
func mayExist(path string) bool {
	_, err := os.Stat(path)
	return err == nil || errors.Is(err, fs.ErrPermission)
}

// noAnswerAdvice is for a command that has reached no instance. socket is that of the service.
func noAnswerAdvice(err error, socket string) string {
	const usual = "is `magne-actors run` running? --socket, --address or -c selects the instance"
	switch {
	case errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0:
		return "only the instance's user and root may open its control socket: run the command with sudo, or as that user"
	case errors.Is(err, fs.ErrNotExist) && exists(socket):
		return usual + "\n  for the systemd service, pass --socket " + socket
	}
	return usual
}
