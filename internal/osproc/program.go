package osproc

import (
	"os"
	"path"
	"runtime/debug"
	"slices"
)

// Program returns the name or path of the program that runs a command. The example worker of `init` is
// run by this executable, because PATH may have an older magne-actors, or none.
func Program(command []string) string {
	if !slices.Equal(command, []string{"magne-actors", "worker", "example"}) {
		return command[0]
	}
	self, err := os.Executable()
	info, ok := debug.ReadBuildInfo()
	if err != nil || !ok || path.Base(info.Path) != command[0] { // a user's Go program has no such worker
		return command[0]
	}
	return self
}
