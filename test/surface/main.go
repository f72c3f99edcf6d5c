// Command surface checks that a magne-actors source tree keeps the promises to the users of the latest
// release.
//
//	make surface                                  check that nothing was removed or changed
//	make surface SURFACE='-exact'                 check that every byte is the same, for a refactoring
//	make surface SURFACE='-o DIR'                 write a snapshot into DIR
//	make surface SURFACE='-C TREE -against DIR'   compare another tree with another snapshot
//
// A snapshot is a folder of text files. It lists the help of all commands, the keys of magne.yaml, the
// metrics, the control API, exit statuses, the fields of JSON output, and the topology declared on the
// broker. test/surface/released has the snapshot of the latest release, in a folder named after its commit.
//
// The comparison parses the files into fields, flags with their defaults, and keys. Each one that is
// gone or has changed is reported with its file and line in the snapshot, and makes the exit status 1.
// So does each error from compiling that release's Go examples against the tree. Additions and reworded
// prose are only counted. To accept a change, copy it as reported into test/surface/meant.txt, and write
// its upgrade step in CHANGELOG.md. A change to a file of that release in test/surface/stored is never accepted.
//
// The command needs Linux, the go command and the git history. It builds magne-actors from the tree and
// runs one instance with the embedded broker in a temporary directory. A snapshot does not depend on the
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
	"slices"
	"syscall"

	testinstance "github.com/magne-actors/magne-actors/internal/test/instance"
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
	against := flags.String("against", "test/surface/released/"+testinstance.PreviousRelease, "the snapshot to compare with")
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
	if *exact {
		return diff(ctx, *against, now, out)
	}
	return check(ctx, *dir, *against, now, out)
}

// check prints what the tree in root breaks, and reports whether it keeps all promises. now is its snapshot.
func check(ctx context.Context, root, against string, now snapshot, out io.Writer) (same bool, err error) {
	released, err := read(against)
	if err != nil {
		return false, err
	}
	faults, err := compileExamples(ctx, root, testinstance.PreviousRelease)
	if err != nil {
		return false, err
	}
	changed, err := changedStoredFiles(ctx, root, testinstance.PreviousRelease)
	if err != nil {
		return false, err
	}
	faults = slices.DeleteFunc(faults, accepted)
	for _, file := range changed {
		faults = append(faults, file+": a stored file was changed or deleted: restore it, and add a new one instead")
	}
	same = compare(against, released, now, out) && len(faults) == 0
	for _, fault := range faults {
		fmt.Fprintln(out, fault)
	}
	additions(released, now, out)
	if same {
		fmt.Fprintf(out, "the tree is compatible with %s\n", testinstance.PreviousRelease)
	}
	return same, nil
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
		commands, schema, metrics, api, exits, responses,
	} {
		if err := part(ctx, t, s); err != nil {
			return nil, err
		}
	}
	return s, nil
}
