// Command cross reports compile errors and go vet findings for other operating systems:
//
//	cross darwin/arm64 freebsd/amd64 windows/amd64
//
// It type-checks the module in the current folder from source. `go vet` would compile the standard
// library and all dependencies for each system, which takes minutes with an empty cache.
package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/tools/go/analysis/checker"
	"golang.org/x/tools/go/analysis/suite/vet"
	"golang.org/x/tools/go/packages"
)

func main() {
	failed := false
	for _, system := range os.Args[1:] {
		if err := check(system); err != nil {
			fmt.Fprintf(os.Stderr, "%s: %v\n", system, err)
			failed = true
		}
	}
	if failed {
		os.Exit(1)
	}
}

// check prints the problems for one system, given as GOOS/GOARCH.
func check(system string) error {
	goos, goarch, _ := strings.Cut(system, "/")
	all, err := packages.Load(&packages.Config{
		Mode: packages.LoadAllSyntax | packages.NeedModule,
		Env:  append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0"),
	}, "./...")
	if err != nil {
		return err
	}
	if packages.PrintErrors(all) > 0 {
		return errors.New("it does not compile")
	}
	found, err := checker.Analyze(vet.Suite, all, nil)
	if err != nil {
		return err
	}
	for _, r := range found.Roots {
		if r.Err != nil || len(r.Diagnostics) > 0 {
			return errors.Join(errors.New("go vet has findings"), found.PrintText(os.Stderr, -1))
		}
	}
	return nil
}
