package instancecmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/treequery"
)

const poolStatus = "Exit status: 0 done, 1 failed, 2 no such pool, 3 no instance answers."

// pooled is what the commands that change a pool print with -o json.
type pooled struct {
	Pool    string `json:"pool"`
	Workers *int   `json:"workers,omitempty"`
	Paused  *bool  `json:"paused,omitempty"`
	High    *int   `json:"high,omitempty"`
	Low     *int   `json:"low,omitempty"`
}

// poolCommand parses the arguments after the pool name. It returns the command, the JSON output, and the
// text to print after the pool's name on success.
type poolCommand func(args []string) (control.Command, pooled, string, error)

// onPool makes cmd send a command for the pool named by its first argument.
func onPool(e *term.Env, cmd *cobra.Command, parse poolCommand) *cobra.Command {
	l := newRunner(e, cmd, func(ctx context.Context, l *runner, args []string) error {
		o, done, text, err := parse(args[1:])
		if err != nil {
			return err
		}
		o.On = poolName(args[0])
		if o.Verb == "scale" {
			err = l.doAndWait(ctx, o, "pool:"+o.On)
		} else {
			_, err = l.client.Do(ctx, o)
		}
		if err != nil {
			return l.poolError(ctx, err, o.On)
		}
		done.Pool = o.On
		if o.Verb == "scale" {
			root, _ := l.client.Tree(ctx) // the pool has been scaled, even if this request fails
			var warning string
			if text, warning = treequery.Scaled(root, o.On, o.Workers); warning != "" {
				l.note(warning + " (warning)")
			}
		}
		if o.Verb == "pause" {
			text += " until you resume it or the instance restarts"
		}
		return l.Print(done, display.Printable(o.On)+" "+text+"\n")
	})
	switch cmd.Name() {
	case "pause":
		keep := addExpiryFlags(cmd, "with --keep: how long the pause lasts", 24*time.Hour).withReason()
		cmd.Flags().BoolVar(&keep.wanted, "keep", false, "with --all: pause the pool's queue for instances that start later, too")
		l.orAll(cmd, poolOfAll(parse, keep), append(expiryFlagNames(), "keep")...)
	case "resume", "scale":
		l.orAll(cmd, poolOfAll(parse, nil))
	}
	return cmd
}

func NewScaleCmd(e *term.Env) *cobra.Command {
	return onPool(e, &cobra.Command{
		Use:   "scale POOL WORKERS",
		Short: "Change the number of workers in a pool of a running instance",
		Long: "scale starts workers and waits for as long as their start_timeout allows, or removes workers. It interrupts no job: idle\n" +
			"worker processes stop at once, and busy ones after their jobs, for which scale does not wait.\n" +
			"The change lasts until a reload changes the pool or the instance restarts.\n" +
			"For an autoscaled pool, scale sets the maximum.\n\n" + poolStatus,
		Example: "  magne-actors scale mail 16",
		Args:    term.Exactly("a pool", "a number of workers"),
	}, func(args []string) (o control.Command, done pooled, text string, err error) {
		n, err := strconv.Atoi(args[0])
		if err != nil || n < 1 {
			err = exit.UsageError(fmt.Errorf("%s is not a valid number of workers", display.Printable(args[0])), "write a number of at least 1; use pause to stop a pool from consuming")
		}
		return control.Command{Verb: "scale", Workers: n}, pooled{Workers: &n}, "has " + display.Count(n, "worker"), err
	})
}

func NewPauseCmd(e *term.Env) *cobra.Command {
	return onPool(e, &cobra.Command{
		Use:   "pause POOL",
		Short: "Stop a pool of a running instance from consuming jobs",
		Long: "pause stops a pool from consuming until resume. Jobs that have not started are requeued, and running\n" +
			"jobs continue. The pause survives a reload, but not a restart of the instance.\n\n" + poolStatus,
		Example: "  magne-actors pause mail\n  magne-actors resume mail\n  magne-actors pause mail --all --keep --reason \"database move\" --until 18:00",
		Args:    term.Exactly("a pool"),
	}, func([]string) (control.Command, pooled, string, error) {
		return control.Command{Verb: "pause"}, pooled{Paused: new(true)}, "is paused", nil
	})
}

func NewResumeCmd(e *term.Env) *cobra.Command {
	return onPool(e, &cobra.Command{
		Use:     "resume POOL",
		Short:   "Resume a paused pool of a running instance",
		Long:    "resume ends a pause: the pool consumes again as its watermarks allow.\n\n" + poolStatus,
		Example: "  magne-actors resume mail",
		Args:    term.Exactly("a pool"),
	}, func([]string) (control.Command, pooled, string, error) {
		return control.Command{Verb: "resume"}, pooled{Paused: new(false)}, "takes jobs again", nil
	})
}

func NewLimitCmd(e *term.Env) *cobra.Command {
	return onPool(e, &cobra.Command{
		Use:   "limit POOL high=N [low=N]",
		Short: "Change the watermarks of a pool of a running instance",
		Long: "limit sets the number of unsettled deliveries at which a pool stops consuming (high) and at which it resumes\n" +
			"(low; half of high by default). The change lasts until a reload changes the pool or the instance restarts.\n\n" + poolStatus,
		Example: "  magne-actors limit mail high=2000\n  magne-actors limit mail high=2000 low=500",
		Args: func(_ *cobra.Command, args []string) error {
			switch {
			case len(args) == 0:
				return errors.New("a pool is missing")
			case len(args) > 3:
				return fmt.Errorf("unexpected argument %q", args[3])
			}
			_, _, err := watermarks(args[1:])
			return err
		},
	}, func(args []string) (control.Command, pooled, string, error) {
		high, low, err := watermarks(args)
		return control.Command{Verb: "limit", High: high, Low: low}, pooled{High: &high, Low: &low}, fmt.Sprintf("now has the watermarks high=%d, low=%d", high, low), err
	})
}

// watermarks reads high=N and low=N, in any order.
func watermarks(args []string) (high, low int, err error) {
	high = -1
	low = -1
	for _, arg := range args {
		name, text, _ := strings.Cut(arg, "=")
		n, err := strconv.Atoi(text)
		switch {
		case name != "high" && name != "low":
			return 0, 0, fmt.Errorf("unexpected argument %q: want high=N and low=N", arg)
		case err != nil || n < 0:
			return 0, 0, fmt.Errorf("%s is not a number: %q", name, text)
		case name == "high":
			high = n
		default:
			low = n
		}
	}
	switch {
	case high < 0:
		return 0, 0, errors.New("high is missing: write high=N with N at least 1")
	case high == 0:
		return 0, 0, errors.New("high must be at least 1; use pause to stop a pool from consuming")
	}
	if low < 0 {
		low = min((high+1)/2, high-1) // the same default as in the configuration
	}
	if low >= high {
		return 0, 0, fmt.Errorf("low=%d is not below high=%d", low, high)
	}
	return high, low, nil
}

// poolName returns the pool that an argument names. It also accepts the node ids pool:NAME and
// router:NAME.
func poolName(arg string) string {
	for _, kind := range []string{"pool:", "router:"} {
		if name, ok := strings.CutPrefix(arg, kind); ok {
			return name
		}
	}
	return arg
}

// poolError converts the error of a pool command. If the pool does not exist, the hint lists the
// pools that do.
func (l *runner) poolError(ctx context.Context, err error, pool string) error {
	if !errors.Is(err, control.ErrNotFound) {
		return l.refused(err, "pool:"+pool)
	}
	root, treeErr := l.client.Tree(ctx)
	if treeErr != nil {
		return treeErr
	}
	var names []string
	for _, n := range treequery.Flat(root) {
		if name, ok := strings.CutPrefix(n.ID, "pool:"); ok {
			names = append(names, display.Printable(name))
		}
	}
	return exit.UsageError(errors.New("there is no pool "+display.Printable(pool)), "the pools are %s", strings.Join(names, ", "))
}

// refused adds a hint to run `why` on the node to an error that the instance returned.
func (l *runner) refused(err error, node string) error {
	if errors.Is(err, control.ErrUnreachable) || errors.Is(err, control.ErrNotOffered) {
		return err
	}
	return exit.Failed(exit.CodeError, err, "magne-actors why %s says more", node)
}
