package instancecmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/store"
)

// storeSchema is the JSON output of `job schema`.
type storeSchema struct {
	Version int    `json:"version"`
	SQL     string `json:"sql"`
}

func newJobSchemaCmd(e *term.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "schema ROLE",
		Short: "Print the SQL that creates the job store's tables in PostgreSQL",
		Long: "schema prints the statements that create the job store's tables, and that let ROLE use them. They are needed\n" +
			"only if the user in store.url may not create tables. It does not connect to a database.",
		Example: "  magne-actors job schema magne | psql jobs",
		Args:    term.Exactly("the database user of store.url"),
		RunE: func(_ *cobra.Command, args []string) error {
			role := `"` + strings.ReplaceAll(args[0], `"`, `""`) + `"`
			s := storeSchema{store.Version, store.Schema(true) +
				fmt.Sprintf("GRANT SELECT, INSERT, UPDATE, DELETE ON magne_job, magne_key, magne_step, magne_suspended TO %[1]s;\nGRANT SELECT ON magne_meta TO %[1]s;\n", role)}
			return e.Print(s, s.SQL)
		},
	}
}
