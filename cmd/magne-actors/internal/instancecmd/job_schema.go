package instancecmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/jobschema"
	"github.com/magne-actors/magne-actors/internal/jobstore"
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
		Long: "schema prints the statements that create the job store's tables or bring them up to date, and that let ROLE\n" +
			"use them. They are needed only if the user in store.url may not create or alter tables, and are safe to repeat\n" +
			"while instances run. It does not connect to a database.",
		Example: "  magne-actors job schema magne | psql jobs",
		Args:    term.Exactly("the database user of store.url"),
		RunE: func(_ *cobra.Command, args []string) error {
			role := `"` + strings.ReplaceAll(args[0], `"`, `""`) + `"`
			tables := strings.Join(jobschema.Tables(jobschema.All()), ", ")
			s := storeSchema{jobstore.Version, jobstore.Schema(true) +
				fmt.Sprintf("GRANT SELECT, INSERT, UPDATE, DELETE ON %s TO %[2]s;\nGRANT SELECT ON magne_meta TO %[2]s;\n", tables, role)}
			return e.Print(s, s.SQL)
		},
	}
}
