package instancecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/control/treeview"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/mwp"
)

// taskPatience is how long a reload is waited for that a task has asked for: if the pool of
// the task has changed, the reload waits for the end of the task.
const taskPatience = 2 * time.Second

func NewReloadCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reload",
		Short: "Have a running instance read its configuration again",
		Long: "reload has an instance read the file again that it was started with, as the signal HUP does, and change\n" +
			"what is different; -c only says where the instance listens. Pools that are the same run on untouched,\n" +
			"those that changed end their tasks first. A file with mistakes changes nothing. What only a restart of\n" +
			"the program can change is shown as manual. It looks at the configuration alone: for a new version of a\n" +
			"worker program there is `worker restart POOL`.\n\n" +
			"Exit status: 0 ok, 1 some of it failed, 2 the file has mistakes, 3 no instance answers.",
		Example: "  magne-actors diff -c magne.yaml && magne-actors reload",
		Args:    term.NoArgs,
	}
	look(e, cmd, func(ctx context.Context, l *looker, _ []string) error {
		asked, cancel := ctx, context.CancelFunc(func() {})
		if os.Getenv(mwp.EnvPool) != "" {
			asked, cancel = context.WithTimeout(ctx, taskPatience)
		}
		defer cancel()
		r, err := l.client.Do(asked, control.Order{Verb: "reload"})
		if asked.Err() != nil && ctx.Err() == nil {
			return l.Print([]control.Change{}, "the reload goes on without this task, for whose end it may wait; `magne-actors logs` has what it changes\n")
		}
		list := r.Changes
		if err != nil && len(list) == 0 {
			return l.invalid(err, "")
		}
		text := treeview.Changes(list, l.options())
		if len(list) == 0 {
			text = "nothing differs in the file that the instance was started with, nothing was done; for new code of workers: `magne-actors restart POOL`\n"
		}
		if err := l.Print(list, text); err != nil {
			return err
		}
		if err != nil {
			return exit.Failed(exit.CodeError, err, "what is listed was done; `magne-actors logs` says more")
		}
		return nil
	})
	return cmd
}

func NewDiffCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "diff -c FILE",
		Short: "Show what a reload of a running instance would change",
		Long: "diff compares a configuration with the one that an instance runs with, and shows what a reload of it\n" +
			"would do to each pool: keep, add, remove, restart, scale, limit, or roll its worker processes; manual\n" +
			"is what only a restart of the program does. The environment is that of the instance. Nothing is changed.\n\n" +
			"Exit status: 0 ok, 2 the file has mistakes, 3 no instance answers.",
		Example: "  magne-actors diff -c new.yaml\n  magne-actors diff -c new.yaml --socket ./magne.sock -o json",
		Args:    term.NoArgs,
	}
	look(e, cmd, func(ctx context.Context, l *looker, _ []string) error {
		file, err := cmd.Flags().GetString("config")
		if err != nil {
			return err
		}
		text, err := readText(l.Env, file)
		if err != nil {
			return exit.UsageError(err, "-c names the configuration to compare")
		}
		r, err := l.client.Do(ctx, control.Order{Verb: "diff", YAML: text})
		if err != nil {
			return l.invalid(err, display.FileName(file))
		}
		return l.Print(r.Changes, treeview.Changes(r.Changes, l.options()))
	})
	return cmd
}

// readText is what a configuration file holds.
func readText(e *term.Env, file string) ([]byte, error) {
	if file == "-" {
		return io.ReadAll(e.Stdin)
	}
	return os.ReadFile(file)
}

// invalid gives the error of a reload its exit status, and prints the mistakes of
// the file. An instance that was sent one knows it as stdin.
func (l *looker) invalid(err error, sent string) error {
	if mistakes, ok := errors.AsType[*control.InvalidError](err); ok {
		for _, each := range mistakes.Mistakes {
			if place, ok := strings.CutPrefix(each, "stdin:"); ok && sent != "" {
				each = sent + ":" + place
			}
			fmt.Fprintln(l.Stderr, treeview.Clean(each))
		}
		return exit.UsageError(errors.New(display.Count(len(mistakes.Mistakes), "error")+" in the configuration"), "nothing was changed; `magne-actors init -` shows every key")
	}
	if errors.Is(err, control.ErrUnreachable) || errors.Is(err, control.ErrNotOffered) {
		return err
	}
	return exit.Failed(exit.CodeError, err, "`magne-actors logs` says more")
}
