package queuecmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/ladder"
)

func NewDlqCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dlq",
		Short: "Look at dead letters, and run them again",
		Long: "dlq works on dead-letter queues, by AMQP and so alike on RabbitMQ and the embedded broker.\n" +
			"POOL is a pool of the configuration or its queue; with --url it is a queue whose dead letters are in\n" +
			"magne.v1.dead.QUEUE. With --as-is it is the name of the dead-letter queue itself.\n\n" +
			"The commands take messages without acking them and return them at the end. A quorum queue counts\n" +
			"each return towards its delivery limit, so a message that has returned before is republished to the\n" +
			"end of its queue instead. That needs write permission on the exchange amq.default.\n\n" +
			"Exit status: 0 ok, 1 refused, unroutable, interrupted or no such queue, 2 usage,\n" +
			"3 the broker cannot be reached, 75 temporary, try again.",
		Example: "  magne-actors dlq list\n  magne-actors dlq groups work\n  magne-actors dlq replay work --group 1f0c9a3e",
		Args:    term.NoSuchCommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },

		SuggestionsMinimumDistance: 2,
	}
	cmd.AddCommand(newDlqListCmd(e), newDlqGroupsCmd(e), newDlqShowCmd(e), newDlqReplayCmd(e), newDlqEditCmd(e), newDlqDropCmd(e),
		newDlqExportCmd(e), newDlqImportCmd(e))
	return cmd
}

// deadFlags are what all of dlq's commands have.
type deadFlags struct {
	*connect.BrokerFlags
	asIs    bool
	limit   int
	inPlace bool
}

// noLimit is the default of --limit for what is to be done to all that fits.
const noLimit = 0

// addDeadFlags adds them; limit and timeout are the defaults.
func addDeadFlags(cmd *cobra.Command, limit int, timeout time.Duration) *deadFlags {
	f := addScanFlags(cmd, limit, timeout)
	cmd.Flags().Lookup("as-is").Hidden = false
	addInPlaceFlag(cmd, &f.inPlace)
	return f
}

// addScanFlags adds those of a command that looks at messages in queues that it knows. It
// takes --as-is and has no use for it: scripts may say it, since the first release took it.
func addScanFlags(cmd *cobra.Command, limit int, timeout time.Duration) *deadFlags {
	f := &deadFlags{BrokerFlags: connect.AddBrokerFlags(cmd, timeout)}
	usage := "how many messages to look at, at most"
	if limit == noLimit {
		usage += " (default: all)"
	}
	cmd.Flags().IntVar(&f.limit, "limit", limit, usage)
	cmd.Flags().BoolVar(&f.asIs, "as-is", false, "the argument is the dead-letter queue itself")
	cmd.Flags().Lookup("as-is").Hidden = true
	return f
}

// deadQueue is a queue of dead letters.
type deadQueue struct {
	Pool string // "" with --url and --as-is
	Work string // the queue whose dead letters they are; "" where that is not known
	Name string
}

// browser is a connection to a broker whose messages are looked at: taken, and given back.
type browser struct {
	*connect.Broker
	limit   int             // noLimit: all
	limited bool            // --limit was given, and is for ids, too
	inPlace bool            // --in-place
	ctx     context.Context // outlasts that of the command, for what must be put in order

	// wanted are ids that are looked for and were not found yet. When the last one is, the
	// look ends. Nil: it is not for ids.
	wanted map[string]struct{}
	ids    []string // all of them

	meant func(*broker.Delivery, *dlq.Letter) bool // what it refuses is passed over; nil: nothing is
}

// want has the looks that follow be for these messages alone; without ids, for all.
func (br *browser) want(ids []string) {
	br.wanted, br.ids = nil, ids
	for _, id := range ids {
		if br.wanted == nil {
			br.wanted = map[string]struct{}{}
		}
		br.wanted[id] = struct{}{}
	}
}

// grace is how long that is.
const grace = 10 * time.Second

// browse connects for the time of do. The context of do ends when the command is
// interrupted or its --timeout is over, the connection some time later.
func browse(e *term.Env, cmd *cobra.Command, f *deadFlags, do func(context.Context, *browser) error) error {
	limited := cmd.Flags().Changed("limit")
	if f.limit < 1 && limited {
		return exit.UsageError(fmt.Errorf("--limit %d", f.limit), "--limit takes a number from 1 up")
	}
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	q, err := connect.BrokerOf(ctx, e, f.BrokerFlags)
	if err != nil {
		return err
	}
	q.Dialer.ConnectionName = cmd.Parent().CommandPath()
	return (&browser{Broker: q, limit: f.limit, limited: limited, inPlace: f.inPlace}).open(ctx, f.Timeout, do)
}

// open connects for the time of do; timeout is that of ctx.
func (br *browser) open(ctx context.Context, timeout time.Duration, do func(context.Context, *browser) error) error {
	hard, cut := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cut(nil)
	defer context.AfterFunc(ctx, func() {
		time.AfterFunc(grace, func() { cut(errors.New("the broker has not answered in time")) })
	})()
	if err := connect.Within(ctx, timeout, br.Connect); err != nil {
		return err
	}
	defer br.Admin.Close(hard)
	if br.inPlace {
		br.Admin.ReturnInPlace()
	}
	br.ctx = hard
	err := do(ctx, br)
	if _, told := errors.AsType[*exit.StatusError](err); told {
		return err
	}
	return connect.Within(ctx, timeout, func(context.Context) error { return err })
}

// find returns the queue of dead letters that an argument means.
func (br *browser) find(name string, asIs bool) (deadQueue, error) {
	if asIs {
		work, _ := strings.CutPrefix(name, amqp.DeadQueue(""))
		if work == name || work == ladder.DeliverExchange {
			work = "" // each says of itself what it was for
		}
		return deadQueue{Work: work, Name: name}, nil
	}
	if name == ladder.DeliverExchange || name == ladder.UndeliveredQueue {
		return deadQueue{Name: ladder.UndeliveredQueue}, nil
	}
	if br.File == nil || len(br.File.Pools) == 0 {
		name = strings.TrimPrefix(name, amqp.DeadQueue(""))
		return deadQueue{Work: name, Name: amqp.DeadQueue(name)}, nil
	}
	var known []string
	for _, q := range br.deadQueues() {
		if name == q.Pool || name == q.Work || name == q.Name {
			return q, nil
		}
		known = append(known, q.Pool)
	}
	return deadQueue{}, exit.UsageError(fmt.Errorf("no pool %q in the configuration, and none with such a queue", name),
		"the pools are %s; --as-is names any queue", strings.Join(known, ", "))
}

// deadQueues are those of the pools of the configuration, each once.
func (br *browser) deadQueues() []deadQueue {
	var all []deadQueue
	seen := map[string]bool{}
	for i := range br.File.Pools {
		pool := &br.File.Pools[i]
		own := pool.BrokerQueue()
		if own.Dead == nil || seen[own.Dead.Name] {
			continue
		}
		seen[own.Dead.Name] = true
		all = append(all, deadQueue{Pool: pool.Name, Work: own.Name, Name: own.Dead.Name})
	}
	return all
}
