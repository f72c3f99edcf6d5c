// Command surface records the public interface of a magne-actors source tree and checks that it is
// compatible with every release.
//
//	make surface                                  check that nothing was removed or changed
//	make surface SURFACE='-exact'                 check that every byte is the same, for a refactoring
//	make surface SURFACE='-o DIR'                 write a snapshot into DIR
//	make surface SURFACE='-C TREE -against DIR'   compare another tree with another snapshot
//
// A snapshot is a folder of text files. It lists the exported Go names with their types and
// documentation, the help of all commands, the keys of magne.yaml, the metrics, the control API, exit
// statuses, the fields of JSON output, and the topology declared on the broker. test/surface/released
// has the snapshot of the latest release, which was itself compatible with the earlier ones.
//
// The comparison parses the files into declarations, fields, flags with their defaults, and keys.
// Each one that is gone or has changed is reported with its file and line in the snapshot, and makes
// the exit status 1. Additions and reworded prose are only counted. The Go packages are also compared
// with apidiff. To accept a change, copy it as reported into test/surface/meant.txt. If an
// application can notice the change, also describe it in CHANGELOG.md.
//
// The exported Go names that the newest snapshot lacks are listed. One that is neither in the manual
// nor in an example also makes the exit status 1.
//
// The command needs Linux and the go command. It builds magne-actors from the tree and runs one
// instance with the embedded broker in a temporary directory. A snapshot does not depend on the
// machine or the time.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var same bool
	var err error
	if len(os.Args) == 2 && os.Args[1] == workerArg {
		same = true
		err = serve(ctx)
	} else {
		same, err = run(ctx, os.Args[1:], os.Stdout)
	}
	stop()
	switch {
	case err != nil:
		fmt.Fprintln(os.Stderr, "surface:", err)
		os.Exit(2)
	case !same:
		os.Exit(1)
	}
}

// run runs the command and reports whether the public interface passed the comparison.
func run(ctx context.Context, args []string, out io.Writer) (same bool, err error) {
	flags := flag.NewFlagSet("surface", flag.ContinueOnError)
	dir := flags.String("C", ".", "the source tree to check")
	write := flags.String("o", "", "write a snapshot into this folder instead of comparing")
	against := flags.String("against", "", "the snapshot to compare with (default: that of the latest release)")
	exact := flags.Bool("exact", false, "compare every byte, not only names and types")
	if err := flags.Parse(args); err != nil {
		return false, err
	}
	if flags.NArg() > 0 {
		return false, errors.New("the command takes flags only, no arguments")
	}
	now, err := takeSnapshot(ctx, *dir)
	if err != nil {
		return false, err
	}
	if *write != "" {
		return true, now.write(*write)
	}
	dirs := []string{*against}
	if *against == "" {
		if dirs, err = releases("."); err != nil {
			return false, err
		}
	}
	if *exact {
		return diff(ctx, dirs[len(dirs)-1], now, out)
	}
	tool, err := buildApidiff(ctx, ".")
	if err != nil {
		return false, err
	}
	compatible, err := check(ctx, tool, dirs, now, out)
	if err != nil {
		return false, err
	}
	documented, err := checkNewNames(*dir, dirs[len(dirs)-1], now, out)
	return compatible && documented, err
}

// takeSnapshot records the public interface of the source tree in dir.
func takeSnapshot(ctx context.Context, dir string) (snapshot, error) {
	t, err := newTree(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer t.close()
	s := snapshot{}
	for _, part := range []func(context.Context, *tree, snapshot) error{
		packages, commands, schema, metrics, api, exits, responses,
	} {
		if err := part(ctx, t, s); err != nil {
			return nil, err
		}
	}
	return s, nil
}
