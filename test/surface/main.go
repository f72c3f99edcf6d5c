// Command surface writes down what programs and scripts can use of a source tree of
// magne-actors, and compares it with what was released.
//
//	make surface                     is anything gone? make surface
//	make surface SURFACE='-exact'              is every byte the same? for a refactoring
//	make surface SURFACE='-o DIR'              write the surface into DIR
//	make surface SURFACE='-C TREE -against DIR'   another tree, another snapshot
//
// The surface is a folder of text: the names of the exported packages with their types, and
// what their documentation says, the help of all commands, the keys of magne.yaml, the metrics, the control API, exit
// statuses, the fields of JSON output, and what is declared on a broker. Each release has
// such a snapshot in test/surface/released; -exact compares with the newest.
//
// A comparison reads names out of the texts: declarations and fields, flags with their
// defaults, keys. One that is gone or has another type is a fault, is told with file and
// line of the snapshot, and makes the exit status 1. What is new, and prose that reads
// otherwise, is counted. The Go packages are also compared by apidiff. A change that was
// accepted is listed in test/surface/meant.txt, as it is reported, and in CHANGELOG.md.
//
// It needs the go command and Linux. It builds the program of the tree that it looks at,
// and starts one instance with the embedded broker in a directory of its own. Nothing in a
// snapshot depends on the machine or the time.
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
		same, err = true, serve(ctx)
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

// run reports whether the surface is as it was.
func run(ctx context.Context, args []string, out io.Writer) (same bool, err error) {
	flags := flag.NewFlagSet("surface", flag.ContinueOnError)
	dir := flags.String("C", ".", "the source tree to look at")
	write := flags.String("o", "", "write the surface into this folder, and compare nothing")
	against := flags.String("against", "", "the snapshot to compare with (default: those of all releases)")
	exact := flags.Bool("exact", false, "every byte counts, not only names and types")
	if err := flags.Parse(args); err != nil {
		return false, err
	}
	if flags.NArg() > 0 {
		return false, errors.New("there are no arguments")
	}
	now, err := look(ctx, *dir)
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
	return check(ctx, tool, dirs, now, out)
}

// look returns the surface of the source tree in dir.
func look(ctx context.Context, dir string) (snapshot, error) {
	t, err := newTree(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer t.close()
	s := snapshot{}
	for _, part := range []func(context.Context, *tree, snapshot) error{
		packages, commands, schema, metrics, api, exits, answers,
	} {
		if err := part(ctx, t, s); err != nil {
			return nil, err
		}
	}
	return s, nil
}
