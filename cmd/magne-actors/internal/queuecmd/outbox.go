package queuecmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobschema"
	"github.com/magne-actors/magne-actors/internal/outbox"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// NewOutboxCmd returns the command `outbox`.
func NewOutboxCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "outbox",
		Short: "Create and inspect the table of a transactional outbox",
		Long: "An application inserts jobs into the table magne_outbox in its own transactions, and every instance that\n" +
			"has the database in outboxes publishes them. See docs/outbox.md.\n\n" +
			"Exit status: 0 ok, 1 error, 2 usage or configuration.",
		Example: "  magne-actors outbox schema | psql shop\n  magne-actors outbox list --failed",
		Args:    term.NoSuchCommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },

		SuggestionsMinimumDistance: 2,
	}
	cmd.AddCommand(newOutboxSchemaCmd(e), newOutboxListCmd(e))
	return cmd
}

// outboxSchema is the JSON output of outbox schema.
type outboxSchema struct {
	Dialect string `json:"dialect"`
	Version int    `json:"version"`
	SQL     string `json:"sql"`
}

func newOutboxSchemaCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "schema [postgres|sqlite]", Short: "Print the SQL that creates the outbox table",
		Long: "schema prints the statements that create the table magne_outbox, for the application's migrations.\n" +
			"Without an argument it prints them for SQLite if all outboxes of the configuration are SQLite files,\n" +
			"and otherwise for PostgreSQL. It does not connect to a database.",
		Example:   "  magne-actors outbox schema postgres | psql shop\n  magne-actors outbox schema sqlite | sqlite3 shop.db",
		ValidArgs: []string{"postgres", "sqlite"}, Args: cobra.MatchAll(cobra.MaximumNArgs(1), cobra.OnlyValidArgs),
	}
	file := connect.AddConfigFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			f, _, err := connect.ReadOrAsk(cmd.Context(), e, cmd, *file)
			if f == nil && cmd.Flags().Changed("config") {
				return err
			}
			if f != nil {
				connect.AddOutboxes(cmd.Context(), f)
			}
			args = []string{dialectOf(f)}
		}
		s := outboxSchema{args[0], outbox.Version, jobschema.AvoidLocks(outbox.PostgresSchema)}
		if s.Dialect == "sqlite" {
			s.SQL = outbox.SQLiteSchema
		}
		return e.Print(s, s.SQL)
	}
	return cmd
}

// dialectOf returns the kind of database that the outboxes of f use. f may be nil.
func dialectOf(f *config.File) string {
	if f == nil || len(f.Outboxes) == 0 {
		return "postgres"
	}
	for _, o := range f.Outboxes {
		if !strings.HasPrefix(o.URL.Reveal(), "sqlite:") {
			return "postgres"
		}
	}
	return "sqlite"
}

// outboxListing is the JSON output of outbox list for one outbox.
type outboxListing struct {
	Outbox string      `json:"outbox"`
	Total  int64       `json:"total"`
	Failed int64       `json:"failed"`
	Rows   []outboxRow `json:"rows"`
}

type outboxRow struct {
	Seq     int64     `json:"seq"`
	Created time.Time `json:"created"`
	Due     time.Time `json:"due"` // when a relay may next try to publish it
	Queue   string    `json:"queue,omitempty"`
	Task    string    `json:"task,omitempty"`
	ID      string    `json:"id,omitempty"`
	Error   string    `json:"error,omitempty"`
	Job     string    `json:"job"` // the column's text, which need not be valid JSON
}

func newOutboxListCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "list [OUTBOX]", Short: "List the rows that have not been published yet", Args: cobra.MaximumNArgs(1),
		Long: "list reads the table of one outbox, or of all, and shows the oldest rows with their errors. It connects to the\n" +
			"database itself, needs no running instance, and changes nothing. With -o json it includes each row's job.",
		Example: "  magne-actors outbox list\n  magne-actors outbox list shop --failed -o json",
	}
	file := connect.AddConfigFlag(cmd)
	failed := cmd.Flags().Bool("failed", false, "list only the rows that have an error")
	limit := cmd.Flags().Uint32("limit", 100, "list at most this `number` of rows of each outbox")
	timeout := cmd.Flags().Duration("timeout", 30*time.Second, "how long to wait for the databases")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		f, _, err := connect.ReadOrAsk(cmd.Context(), e, cmd, *file)
		if err != nil {
			return err
		}
		connect.AddOutboxes(cmd.Context(), f)
		if args, err = outboxNames(f, args); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), *timeout)
		defer cancel()
		all := make([]outboxListing, len(args))
		text := make([]string, len(args))
		for i, name := range args {
			all[i].Outbox = name
			if err := all[i].read(ctx, f.Outboxes[name].URL, *failed, int(*limit)); err != nil {
				cause, remedy := outbox.Explain(err)
				return exit.Failed(exit.CodeError, fmt.Errorf("outbox %s: %s", name, cause), "%s", remedy)
			}
			text[i] = all[i].text()
		}
		return e.Print(all, strings.Join(text, "\n"))
	}
	return cmd
}

// outboxNames returns the outbox that args names, or all outboxes.
func outboxNames(f *config.File, args []string) ([]string, error) {
	all := slices.Sorted(maps.Keys(f.Outboxes))
	switch {
	case len(all) == 0:
		return nil, exit.UsageError(errors.New("the configuration has no outbox"), "add one, as in outboxes: {shop: {url: postgres://user:password@host/database}}; for a Go program, see `magne-actors status`")
	case len(args) == 0:
		return all, nil
	case !slices.Contains(all, args[0]):
		return nil, exit.UsageError(fmt.Errorf("there is no outbox %q", args[0]), "the configuration has: %s", strings.Join(all, ", "))
	}
	return args, nil
}

func (l *outboxListing) read(ctx context.Context, url config.Secret, onlyFailed bool, limit int) error {
	db, err := database.Open(url.Reveal(), database.Options{Existing: true})
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }() // nothing was written
	table, err := outbox.Open(ctx, db)
	if err != nil {
		return err
	}
	rows, err := table.List(ctx, onlyFailed, limit)
	if err != nil {
		return err
	}
	summary, err := table.Summarize(ctx)
	l.Total = summary.Rows
	l.Failed = summary.Failed
	l.Rows = make([]outboxRow, len(rows))
	for i, r := range rows {
		j, _, invalid := r.Job()
		if invalid != nil && r.Error == "" { // no relay has seen the row yet
			r.Error = invalid.Error()
		}
		l.Rows[i] = outboxRow{r.Seq, r.Created.UTC().Round(time.Millisecond), r.Due.UTC().Round(time.Millisecond), j.Queue, j.Name, j.ID, r.Error, r.Text}
	}
	return err
}

func (l *outboxListing) text() string {
	head := fmt.Sprintf("%s: %s, %d failed\n", l.Outbox, display.Count(l.Total, "row"), l.Failed)
	if len(l.Rows) == 0 {
		return head
	}
	cell := func(s string) string { return display.Word(clip.Text(s, 60)) }
	table := term.NewTable("SEQ", "AGE", "QUEUE", "TASK", "ID", "ERROR")
	for _, r := range l.Rows {
		table.Row(r.Seq, time.Since(r.Created).Round(time.Second), cell(r.Queue), cell(r.Task), cell(r.ID), display.Harmless(r.Error))
	}
	return head + table.String()
}
