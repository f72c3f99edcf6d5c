package instancecmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

func NewThrottleCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "throttle",
		Short: "Hold a key of a limit, or reset a used quota",
		Long: "A throttle is a limit that all instances share. It is defined in magne.yaml or in a task's code.\n" +
			"A task's own limit has the name task:NAME. `why POOL` shows the throttles of a pool.",
		Example: "  magne-actors throttle hold task:export acme --for 1d\n  magne-actors throttle reset api",
		Args:    term.NoSuchCommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newThrottleHoldCmd(e), newThrottleReleaseCmd(e), newThrottleHoldsCmd(e), newThrottleResetCmd(e))
	return cmd
}

func newThrottleResetCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reset NAME",
		Short: "Forget the starts that a throttle has counted",
		Long: "reset makes all instances forget the starts that count against a throttle, for all its keys, so that a\n" +
			"whole burst can start again. Use it only when the protected service allows that. Running jobs still count.\n" +
			"It ends the holds after RateLimited, but not those of `throttle hold`.\n" +
			"The command goes through the broker, and needs a user in fleet.operators.\n\n" +
			"Exit status: 0 ok, 1 refused or an instance is silent, 2 no such throttle, 3 no broker or no instance answers,\n" +
			"75 the leader does not answer.",
		Example: "  magne-actors throttle reset api\n  magne-actors throttle reset task:geocode",
		Args:    term.Exactly("a throttle"),
	}
	flags := connect.AddBrokerFlags(cmd, scheduleTimeout)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := checkLengths(args...); err != nil {
			return err
		}
		return connect.WithFleet(cmd.Context(), e, flags, func(ctx context.Context, c *fleet.Client) error { return resetThrottle(ctx, e, c, args[0]) })
	}
	return cmd
}

// throttleReset is what throttle reset prints with -o json. The result of each instance is the
// number of starts that it has forgotten.
type throttleReset struct {
	Name string `json:"name"`
	*gathered[int]
	Departed int `json:"departed"` // forgotten starts of instances that have stopped or crashed
}

// resetThrottle asks the instances before the leader. In the other order, they could use the
// permits that the leader frees, and then forget those new starts as well.
func resetThrottle(ctx context.Context, e *term.Env, c *fleet.Client, name string) error {
	if err := checkThrottleName(ctx, c, name); err != nil {
		return err
	}
	cmd := fleet.Command{Op: fleet.OpResetThrottle, On: name}
	own := 0
	g, err := gather(ctx, c, cmd, func(_ fleet.Identity, starts int) *int {
		own += starts
		return &starts
	})
	if err != nil {
		return err
	}
	departed, err := askLeader[int](ctx, c, cmd, "")
	if err != nil {
		return fmt.Errorf("%s is reset%s, but the starts of stopped instances still count: %w", display.Printable(name), g.where(), err)
	}
	text := fmt.Sprintf("%s is reset: forgot %s%s, and %d of stopped instances\n", display.Printable(name), display.Count(own, "start"), g.where(), departed)
	failures := g.failures()
	if len(g.Silent) > 0 {
		failures += "A silent instance keeps its permits. If it has crashed, run this command again in 30 s.\n"
	}
	if err := e.Print(throttleReset{name, g, departed}, text+failures); err != nil || failures == "" {
		return err
	}
	return exit.Silent(exit.CodeError)
}

func checkThrottleName(ctx context.Context, c *fleet.Client, name string) error {
	status, err := askLeader[fleet.Status](ctx, c, fleet.Command{Op: fleet.OpStatus}, "")
	if err != nil {
		return err
	}
	var names []string
	for _, t := range status.Throttles {
		if t.Name == name {
			return nil
		}
		names = append(names, display.Printable(t.Name))
	}
	hint := "no running instance uses a throttle"
	if names != nil {
		hint = "the throttles in use are: " + strings.Join(names, ", ")
	}
	return exit.UsageError(errors.New("no instance has a throttle "+display.Printable(name)), "%s", hint)
}
