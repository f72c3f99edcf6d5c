package setupcmd

import (
	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
)

// NewSchemaCmd returns the `schema` command.
func NewSchemaCmd(e *term.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of magne.yaml, for editors",
		Long: "schema prints the JSON Schema (draft 2020-12) of magne.yaml. -o json makes no difference.\n" +
			"The YAML language server reads it when the file begins with\n" +
			"  # yaml-language-server: $schema=magne.schema.json",
		Example: "  magne-actors schema > magne.schema.json",
		Args:    term.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			_, err := e.Stdout.Write(config.Schema())
			return err
		},
	}
}
