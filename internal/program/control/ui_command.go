package control

import (
	"path/filepath"

	"github.com/magne-actors/magne-actors/internal/display"
)

// uiCommand returns a shell command that opens the web UI of the instance on a socket. dir is the instance's
// working directory. The command names the socket, because another terminal may have another directory and
// other variables.
func uiCommand(program, dir, socket string) string {
	command := display.ShellWord(program) + " ui --socket "
	if filepath.IsAbs(socket) {
		return command + display.ShellWord(socket)
	}
	if full := filepath.Join(dir, socket); len(full) <= maxPath {
		return command + display.ShellWord(full)
	}
	return "cd " + display.ShellWord(dir) + " && " + command + display.ShellWord(socket)
}
