package instancecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

const holdExitText = "The command goes through the broker, and needs a user in store.readers.\n\n" +
	"Exit status: 0 ok, 1 refused, 2 an argument is invalid, 3 no broker or no instance runs, 75 the job store does not answer."

func newThrottleHoldCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "hold NAME KEY --for DURATION",
		Short: "Start no jobs with one key, such as those of one customer",
		Long: "hold keeps the jobs with one value of a throttle's per from starting, on all instances, for up to 366 days. They\n" +
			"wait in the job store, in order and without using an attempt. Running jobs finish. It replaces an earlier hold\n" +
			"of the key. " + holdExitText,
		Example: "  magne-actors throttle hold task:export acme --for 1d",
		Args:    term.Exactly("a throttle", "a key"),
	}
	var length period
	cmd.Flags().Var(&length, "for", "how long the hold lasts, such as 2h or 30d")
	flags := connect.AddBrokerFlags(cmd, scheduleTimeout)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		d := time.Duration(length)
		if d <= 0 {
			return exit.UsageError(errors.New("a hold needs --for with a positive duration"), "write it like --for 1d; `magne-actors throttle release` ends a hold")
		}
		h := job.Hold{HoldTarget: job.TargetOf(args[0]), Key: args[1], Until: time.Now().Add(d).UTC().Truncate(time.Second)}
		return withHolds(e, cmd, flags, h, d, func(ctx context.Context, c *messages.Client, r job.HoldRequest) error {
			if err := c.ChangeHold(ctx, r); err != nil {
				return err
			}
			return e.Print(h, fmt.Sprintf("%s is held until %s\n", keyText(h), h.Until.Format(time.RFC3339)))
		})
	}
	return cmd
}

// throttleRelease is what throttle release prints with -o json.
type throttleRelease struct {
	job.HoldTarget
	Key     string `json:"key"`
	WasHeld bool   `json:"was_held"`
}

func newThrottleReleaseCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "release NAME KEY",
		Short: "End the hold of a key",
		Long: "release ends a hold that `throttle hold` or an application has set. A hold after RateLimited stays, and\n" +
			"`throttle reset` ends that. " + holdExitText,
		Example: "  magne-actors throttle release task:export acme",
		Args:    term.Exactly("a throttle", "a key"),
	}
	flags := connect.AddBrokerFlags(cmd, scheduleTimeout)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		h := job.Hold{HoldTarget: job.TargetOf(args[0]), Key: args[1]}
		return withHolds(e, cmd, flags, h, 0, func(ctx context.Context, c *messages.Client, r job.HoldRequest) error {
			before, err := c.Holds(ctx, h.HoldTarget)
			if err == nil {
				err = c.ChangeHold(ctx, r) // also if it is not held, so that a late request cannot hold it
			}
			if err != nil {
				return err
			}
			if slices.ContainsFunc(before.Holds, func(other job.Hold) bool { return other.Key == h.Key }) {
				return e.Print(throttleRelease{h.HoldTarget, h.Key, true}, keyText(h)+" is released\n")
			}
			return e.Print(throttleRelease{h.HoldTarget, h.Key, false}, keyText(h)+" was not held; `magne-actors throttle holds` lists the holds\n")
		})
	}
	return cmd
}

func keyText(h job.Hold) string {
	return fmt.Sprintf("the key %q of %s", h.Key, display.Printable(h.ThrottleName()))
}

// withHolds checks the request that changes h, and connects to the broker.
func withHolds(e *term.Env, cmd *cobra.Command, flags *connect.BrokerFlags, h job.Hold, d time.Duration,
	do func(context.Context, *messages.Client, job.HoldRequest) error,
) error {
	r := job.HoldRequest{HoldTarget: h.HoldTarget, Key: h.Key, Seconds: new(d.Seconds())}
	if err := r.Check(); err != nil {
		return exit.UsageError(err, "try: %s --help", cmd.CommandPath())
	}
	return connect.WithBroker(e, cmd, flags, func(ctx context.Context, b *connect.Broker) error {
		return do(ctx, messages.On(ctx, b.Admin, messages.Options{Dialer: b.Dialer}), r)
	})
}

func newThrottleHoldsCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "holds [NAME]",
		Short:   "List the keys that applications and operators hold",
		Long:    "holds lists the holds of all throttles, or of one. `why POOL` also shows those after RateLimited.\n" + holdExitText,
		Example: "  magne-actors throttle holds\n  magne-actors throttle holds task:export",
		Args:    cobra.MaximumNArgs(1),
	}
	flags := connect.AddBrokerFlags(cmd, scheduleTimeout)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var of job.HoldTarget
		if len(args) > 0 {
			of = job.TargetOf(args[0])
		}
		return connect.WithBroker(e, cmd, flags, func(ctx context.Context, b *connect.Broker) error {
			list, err := messages.On(ctx, b.Admin, messages.Options{Dialer: b.Dialer}).Holds(ctx, of)
			if err != nil {
				return err
			}
			return e.Print(list.Holds, holdsText(list.Holds))
		})
	}
	return cmd
}

func holdsText(all []job.Hold) string {
	if len(all) == 0 {
		return "no key is held\n"
	}
	t := term.NewTable("THROTTLE", "KEY", "UNTIL")
	for _, h := range all {
		t.Row(display.Printable(h.ThrottleName()), display.Printable(h.Key), timeText(h.Until))
	}
	return t.String()
}
