package main

import (
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
)

func newVersionCmd(e *term.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version of this program",
		Long:    "version prints the version and commit that this program was built from, and the Go version.",
		Example: "  magne-actors version -o json",
		Args:    term.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			b := term.BuildOf(debug.ReadBuildInfo())
			return e.Print(b, b.String()+"\n")
		},
	}
}
