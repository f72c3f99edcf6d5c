// Command magne-actors consumes jobs from its embedded broker or from RabbitMQ and runs them under a
// supervision tree. `magne-actors --help` lists its commands.
//
// root.go assembles the commands. They are in packages below internal, with the code that only commands
// need. Whatever an instance or the web UI also needs is in internal/program at the root of the module.
//
//   - runcmd: run, celery, dramatiq and broker
//   - instancecmd: commands that inspect or change a running instance
//   - queuecmd: commands for queues, dead letters, delayed jobs and the spool
//   - setupcmd: init, check, doctor and topology
//   - connect finds the configuration, the instance and the broker, and term prints.
package main

import (
	"context"
	"os"
	"strings"
	_ "time/tzdata" // schedules need time zones, and containers often have no zone database

	cmap "github.com/orcaman/concurrent-map"

	"github.com/magne-actors/magne-actors/internal/database"
)

func main() {
	// protoactor spreads its actors over 1024 of these maps, so each map needs only one shard. With
	// the default, the empty shards would be the largest part of an idle instance's heap.
	cmap.SHARD_COUNT = 1
	trimVariables()
	setMemoryLimit()
	database.UseFdatasync()
	activatePython()
	os.Exit(run(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// trimVariables removes the carriage return that an env file with CRLF line ends leaves in our variables. The
// configuration ignores it, so the commands that read these variables themselves must ignore it too.
func trimVariables() {
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		if strings.HasPrefix(name, "MAGNE_") {
			_ = os.Setenv(name, strings.TrimRight(value, "\r\n")) // it fails only for a NUL byte
		}
	}
}
