package instancecmd

import (
	"context"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/treeview"
)

func NewLogsCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "logs [NODE]",
		Short: "Show what a running instance has logged",
		Long: "logs shows the log of a running instance, or what it says about one node and those below it: logs mail\n" +
			"is about the pool mail, its router and its workers. The instance remembers the last 4096 records that\n" +
			"its --log-level lets through, in at most 4 MiB. With -w it keeps printing new records; -o json then prints\n" +
			"one record per line.\n\n" +
			"Exit status: 0 ok, 3 no instance answers.",
		Example: "  magne-actors logs\n  magne-actors logs mail --level warn\n  magne-actors logs mail/3 -w --tail 20",
		Args:    atMostOne,
	}
	f := &follower[control.Entry]{
		fetch: control.Client.Logs, seq: func(e control.Entry) uint64 { return e.Seq }, table: treeview.Logs,
	}
	level := cmd.Flags().String("level", "debug", "lowest level to show: debug|info|warn|error")
	l := newRunner(e, cmd, func(ctx context.Context, l *runner, args []string) error {
		var least slog.Level
		if err := least.UnmarshalText([]byte(*level)); err != nil {
			return exit.UsageError(err, "--level takes debug, info, warn or error")
		}
		f.query.Level = least
		return f.once(ctx, l, args)
	})
	term.Complete(cmd, "level", []string{"debug", "info", "warn", "error"})
	l.appends = true
	l.watched(cmd)
	f.add(cmd)
	return cmd
}
