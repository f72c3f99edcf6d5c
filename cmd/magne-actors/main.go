// Command magne-actors consumes tasks from its embedded broker or from RabbitMQ and
// runs them under a supervision tree. `magne-actors --help` lists its commands.
//
// root.go puts the commands together, a line for each, and run is the whole program as a
// function. The commands lie in rooms below internal: serve is an instance, operate asks a
// running one, message handles messages that lie somewhere, survey holds a configuration
// against its broker. access finds what they work on, term is what they print with, and
// has the exit codes.
package main

import (
	"context"
	"os"
	_ "time/tzdata" // for schedules: containers have no zones

	cmap "github.com/orcaman/concurrent-map"
)

func main() {
	// protoactor spreads its actors over 1024 of these maps: they need no parts themselves, which
	// would take more memory than all else that is kept here.
	cmap.SHARD_COUNT = 1
	os.Exit(run(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
