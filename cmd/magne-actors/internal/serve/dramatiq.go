package serve

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
)

func NewDramatiqCmd(e *term.Env) *cobra.Command {
	f := &foreign{module: "magne_actors.dramatiq"}
	cmd := &cobra.Command{
		Use:   "dramatiq MODULE...",
		Short: "Run a Dramatiq application as it is, in place of `dramatiq`",
		Long: "dramatiq runs the actors of a Dramatiq application, which stays as it is: the broker comes from\n" +
			"the application, and its actors run by Dramatiq's own code in supervised processes.\n\n" +
			"It has those flags of `dramatiq` that make sense here, with their names and meaning.",
		Example: "  magne-actors dramatiq proj.tasks\n  magne-actors dramatiq proj.tasks -p 4 -t 8 -Q mail\n  magne-actors dramatiq proj.tasks --print >magne.yaml",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return errors.New("name the modules of the application, as for the command dramatiq")
			}
			return nil
		},
	}
	fs, w := cmd.Flags(), &f.wishes
	w.Prefetch = -1
	fs.IntVarP(&w.Concurrency, "processes", "p", 0, "worker processes; 0: the number of CPUs")
	fs.IntVarP(&w.Threads, "threads", "t", 8, "threads of each process")
	fs.StringSliceVarP(&w.Queues, "queues", "Q", nil, "the `queues` to consume from, in place of all")
	fs.StringVarP(&w.Dir, "path", "P", "", "the `directory` to import the modules from")
	verbose := fs.CountP("verbose", "v", "log more")
	refuse(cmd, map[string]string{
		"watch,w":         "`magne-actors restart POOL` replaces the processes",
		"fork-function,f": "run it as a program of its own",
		"pid-file":        "`magne-actors status` finds the instance",
		"log-file":        "the log goes to stderr: redirect it",
	})
	f.addFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, modules []string) error {
		f.app = modules
		if w.Dir != "" {
			f.app = append(f.app, "--workdir", w.Dir)
		}
		w.Command = append([]string{"python3", "-m", f.module, "worker", "-t", strconv.Itoa(w.Threads)}, modules...)
		least := "info"
		if *verbose > 0 {
			w.Command = append(w.Command, "-"+strings.Repeat("v", *verbose))
			least = "debug"
		}
		return logging(e, &least, func(ctx context.Context, log *slog.Logger) error { return f.run(ctx, e, log) })(cmd, nil)
	}
	return cmd
}
