package connect

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// AddFleetFlags adds --url to a command that already has the instance flags. The returned function
// gives the flags of the broker through which the command reaches all instances.
func AddFleetFlags(cmd *cobra.Command) func() *BrokerFlags {
	fs := cmd.Flags()
	url := fs.String("url", "", "with --all: `url` of the broker, instead of a configuration")
	term.Exclusive(cmd, "url", "config")
	return func() *BrokerFlags {
		return &BrokerFlags{
			URL: *url, File: fs.Lookup("config").Value.String(), Socket: fs.Lookup("socket").Value.String(),
			Timeout: 2 * time.Minute, mayAsk: true, given: fs.Changed, // the fleet client's own timeouts are shorter
		}
	}
}

// WithFleet connects to the fleet through the broker, calls do, and disconnects.
func WithFleet(ctx context.Context, e *term.Env, f *BrokerFlags, do func(context.Context, *fleet.Client) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, f.Timeout, fmt.Errorf("the broker or the instances did not respond within %v: %w", f.Timeout, context.DeadlineExceeded))
	defer cancel()
	b, err := BrokerOf(ctx, e, f)
	if err != nil {
		return err
	}
	b.Dialer.ConnectionName = "magne-actors operator"
	c, err := fleet.Dial(ctx, b.Dialer)
	if err == nil {
		defer c.Close(ctx)
		err = do(ctx, c)
	} else if !errors.Is(err, fleet.ErrNobody) && !errors.Is(err, broker.ErrForbidden) {
		return Unreachable(b.File, err)
	}
	return explainFleet(err)
}

// explainFleet adds an exit status and advice to the error of a command for the fleet.
func explainFleet(err error) error {
	switch _, explained := errors.AsType[*exit.StatusError](err); {
	case explained:
		return err
	case err != nil && strings.Contains(err.Error(), "user_id property set to"): // AMQP has no code for it
		return exit.Failed(exit.CodeError, err, "set broker.auth.user, or the user in the URL, to the user as which the broker has logged you in")
	case errors.Is(err, fleet.ErrUncertain), errors.Is(err, fleet.ErrLost):
		return exit.Failed(exit.CodeTemporary, err, "it is safe to run the command again")
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, broker.ErrUnknown):
		return exit.Failed(exit.CodeTemporary, err, "nothing was changed: try again")
	case errors.Is(err, fleet.ErrNoReply):
		return exit.Failed(exit.CodeUnreachable, err, "the instance is busy or frozen: try again")
	case errors.Is(err, fleet.ErrNobody):
		return exit.Failed(exit.CodeUnreachable, err, "is `magne-actors run` running on this broker? It is in the fleet when it has a job store, a schedule, a limit, or `fleet: {}` in magne.yaml.\n"+
			"  If it is starting or reconnecting, try again")
	case errors.Is(err, fleet.ErrNoLeader):
		return exit.Failed(exit.CodeTemporary, err, "try again: if the leader hangs, another instance takes over within 15 s")
	}
	return Refused(err)
}
