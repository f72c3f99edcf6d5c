package instancecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/treeview"
)

// reloadFromTaskTimeout limits the wait when reload is run from inside a task. If the task's own pool
// has changed, the reload waits for the task to finish, so waiting for the reload would deadlock.
const reloadFromTaskTimeout = 2 * time.Second

func NewReloadCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reload",
		Short: "Reload the configuration of a running instance",
		Long: "reload makes an instance reread the file that it was started with, as SIGHUP does, and apply the\n" +
			"differences; -c only locates the instance. Unchanged pools keep running, and changed pools finish\n" +
			"their jobs first. A file with errors changes nothing. A change that needs a restart of\n" +
			"the program is shown as manual. Only the configuration is compared: to deploy a new version of a\n" +
			"worker program, use `worker restart POOL`.\n\n" +
			"After `run PROGRAM` there is no file: reload loads the program again, and applies changes to its queues.\n\n" +
			"reload waits until the pools that it has added or restarted run, for as long as their start_timeout\n" +
			"allows. It fails if one of them has no worker or cannot consume its queue, and so does each further\n" +
			"reload until that pool runs.\n\n" +
			"Exit status: 0 all changes are applied, 1 some failed or need a restart, 2 the file has errors, 3 no instance\n" +
			"answers, 75 a task has run the command, and the reload continues.",
		Example: "  magne-actors diff -c magne.yaml && magne-actors reload",
		Args:    term.NoArgs,
	}
	newRunner(e, cmd, func(ctx context.Context, l *runner, _ []string) error {
		asked := ctx
		cancel := context.CancelFunc(func() {})
		if os.Getenv(mwp.EnvPool) != "" {
			asked, cancel = context.WithTimeout(ctx, reloadFromTaskTimeout)
		}
		defer cancel()
		r, err := l.client.Do(asked, control.Command{Verb: "reload", Wait: true})
		if asked.Err() != nil && ctx.Err() == nil {
			return exit.Failed(exit.CodeTemporary, errors.New("the reload continues in the background, because it may wait for this task to finish"),
				"`magne-actors logs` shows what it changes")
		}
		list := r.Changes
		if err != nil && len(list) == 0 {
			return l.reloadFailed(ctx, err)
		}
		text := treeview.Changes(list, l.options())
		if len(list) == 0 {
			text = l.nothingDiffers(ctx) + ", so nothing was done; to load new code of workers, run `magne-actors worker restart POOL`\n"
		}
		if err := l.Print(list, text); err != nil {
			return err
		}
		if err != nil {
			return exit.Failed(exit.CodeError, err, "the listed changes were applied; `magne-actors logs` says more")
		}
		if slices.ContainsFunc(list, func(c control.Change) bool { return c.Action == config.ActionManual }) {
			return exit.Failed(exit.CodeError, errors.New("the changes that are listed as manual were not applied"), "restart the instance to apply them")
		}
		return nil
	})
	return cmd
}

// withoutFile reports whether the instance has no configuration file, as after `run tasks:worker`.
func (l *runner) withoutFile(ctx context.Context) bool {
	status, err := l.client.Status(ctx)
	return err == nil && status.WithoutFile()
}

func (l *runner) nothingDiffers(ctx context.Context) string {
	if l.withoutFile(ctx) {
		return "the program needs the same pools as before"
	}
	if names := l.poolVariables(ctx); names != "" {
		return "nothing differs in the configuration, in which the instance's environment (" + names + ") overrides the file"
	}
	return "nothing differs in the configuration of the instance"
}

// poolVariables lists the instance's environment variables that set keys of pools. It returns "" over TCP.
func (l *runner) poolVariables(ctx context.Context) string {
	c, err := l.client.Configuration(ctx)
	if err != nil {
		return ""
	}
	var names []string
	for _, entry := range c.Environment {
		if name, value, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "MAGNE_POOLS_") && value != "" {
			names = append(names, treeview.Clean(name))
		}
	}
	return strings.Join(names, ", ")
}

// reloadFailed is like invalid, but does not suggest correcting a file that does not exist.
func (l *runner) reloadFailed(ctx context.Context, err error) error {
	if errors.Is(err, control.ErrNotOffered) {
		if c, _ := l.client.Configuration(ctx); c != nil && c.Library {
			return exit.Failed(exit.CodeError, errors.New("a Go program has its settings in its code"), "change the code, and restart the program")
		}
	}
	refused, ok := errors.AsType[*control.InvalidError](err)
	if !ok || !l.withoutFile(ctx) {
		return l.invalid(err, "")
	}
	return l.notReloaded(refused, "if a program could not be loaded, the instance's stderr says why")
}

// notReloaded prints why an instance without a file has refused a reload.
func (l *runner) notReloaded(refused *control.InvalidError, hint string) error {
	for _, each := range refused.Mistakes {
		fmt.Fprintln(l.Stderr, treeview.Clean(each))
	}
	return exit.UsageError(errors.New("the instance was not reloaded"), "nothing was changed; %s", hint)
}

func NewDiffCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "diff -c FILE",
		Short: "Show what a reload of a running instance would change",
		Long: "diff compares a configuration with the one that an instance runs with, and shows what a reload of it\n" +
			"would do to each pool: keep, add, remove, restart, scale, limit, or roll its worker processes; manual\n" +
			"marks a change that needs a restart of the program. The instance's environment is used. Nothing is changed.\n\n" +
			"Exit status: 0 ok, 2 the file has errors, 3 no instance answers.",
		Example: "  magne-actors diff -c new.yaml\n  magne-actors diff -c new.yaml --socket ./magne.sock -o json",
		Args:    term.NoArgs,
	}
	newRunner(e, cmd, func(ctx context.Context, l *runner, _ []string) error {
		file, err := cmd.Flags().GetString("config")
		if err != nil {
			return err
		}
		text, err := readText(l.Env, file)
		if err != nil {
			return exit.UsageError(err, "-c names the configuration to compare")
		}
		r, err := l.client.Do(ctx, control.Command{Verb: "diff", YAML: text})
		if err != nil {
			return l.invalid(err, display.FileName(file))
		}
		shown := treeview.Changes(r.Changes, l.options())
		if names := l.poolVariables(ctx); names != "" {
			shown += "the instance's environment (" + names + ") overrides the file\n"
		}
		return l.Print(r.Changes, shown)
	})
	return cmd
}

// readText reads a configuration file, or stdin if file is "-".
func readText(e *term.Env, file string) ([]byte, error) {
	if file == "-" {
		return io.ReadAll(e.Stdin)
	}
	return os.ReadFile(file)
}

// invalid converts the error of a reload or diff into an exit status, and prints any configuration
// errors. The instance calls an uploaded file "stdin"; invalid replaces that with the file name sent.
func (l *runner) invalid(err error, sent string) error {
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
