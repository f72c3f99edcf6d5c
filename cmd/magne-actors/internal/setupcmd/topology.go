package setupcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/admin/topology"
	"github.com/magne-actors/magne-actors/internal/exit"
)

func NewTopologyCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "topology",
		Short: "Compare and make what a configuration needs on the broker",
		Long: "topology says which exchanges, queues and bindings the pools of a configuration want, what the broker\n" +
			"has of them, and makes what is missing, so that the user of a worker needs no right to do so: with\n" +
			"declare: passive it only consumes.\n\n" +
			"Exit status: 0 ok, 1 something differs or was refused, 2 usage or configuration,\n" +
			"3 the broker cannot be reached, 75 it has not answered in time.",
		Example: "  magne-actors topology plan\n  magne-actors topology apply --url amqp://deployer:secret@mq/\n  magne-actors topology permissions",
		Args:    term.NoSuchCommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },

		SuggestionsMinimumDistance: 2,
	}
	cmd.AddCommand(newTopologyPlanCmd(e), newTopologyApplyCmd(e), newTopologyShowCmd(e), newTopologyPermissionsCmd(e))
	return cmd
}

// topologyFlags say whose wishes are meant, and who is asked.
type topologyFlags struct {
	connect.BrokerFlags
	delays, all, verbose bool
	given                func(flag string) bool
}

func addTopologyFlags(cmd *cobra.Command) *topologyFlags {
	f := &topologyFlags{given: cmd.Flags().Changed}
	f.Add(cmd, "`url` of the broker, for a user with other rights than the workers' (default: broker.url)", time.Minute)
	cmd.Flags().BoolVar(&f.delays, "delays", false, "with the ladder of queues in which delayed messages wait, --delays=false without\n(default: where a pool waits on the broker for its retries)")
	f.AddDetailFlags(cmd)
	return f
}

// addVerbose adds --verbose.
func (f *topologyFlags) addVerbose(cmd *cobra.Command, usage string) {
	cmd.Flags().BoolVar(&f.verbose, "verbose", false, usage)
	term.Older(cmd, "verbose", "all", "a") // that is for what no configuration names
}

// surveyed is a configuration and a broker, compared.
type surveyed struct {
	*connect.Broker
	want  []topology.Object
	facts topology.Facts
	plan  topology.Plan
}

// wanted reads the configuration; it connects to nothing.
func wanted(e *term.Env, f *topologyFlags, pools []string) (*connect.Broker, []topology.Object, error) {
	if f.URL != "" && !connect.PlausibleURL(f.URL) {
		return nil, nil, connect.BadURL()
	}
	own := f.BrokerFlags
	own.URL = ""                                              // the configuration says what is wanted
	q, err := connect.BrokerOf(context.Background(), e, &own) // which reads a file
	if err != nil {
		return nil, nil, err
	}
	if f.URL != "" {
		q.Dialer.URL, q.Dialer.URLs, q.Dialer.Product = f.URL, nil, ""
	}
	q.Dialer.ConnectionName = "magne-actors topology"
	o := topology.Options{Pools: pools}
	switch {
	case f.delays:
		o.Delays = topology.DelaysAlways
	case f.given("delays"):
		o.Delays = topology.DelaysNever
	}
	want, err := topology.Of(q.File, o)
	if err != nil {
		return nil, nil, exit.UsageError(err, "`magne-actors check` lists the pools with their queues")
	}
	return q, want, nil
}

// survey looks at the broker, and calls do with the result.
func survey(e *term.Env, cmd *cobra.Command, f *topologyFlags, pools []string, do func(context.Context, *surveyed) error) error {
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	q, want, err := wanted(e, f, pools)
	if err != nil {
		return err
	}
	return connect.Within(ctx, f.Timeout, func(ctx context.Context) error {
		if err := q.Connect(ctx); err != nil {
			return err
		}
		defer q.Admin.Close(ctx)
		listed, err := listed(ctx, q)
		if exit.Status(err) == exit.CodeUsage {
			return err
		}
		if err != nil {
			fmt.Fprintf(e.Stderr, "without what only the broker's own tools list: %v\n", err)
		}
		p := term.NewProgress(e.Stderr, "looking")
		facts, err := topology.Look(ctx, q.Admin, want, topology.Sources{
			Listed: listed, Progress: func(n int) { p.Show(n, len(want), "nothing is changed") },
		})
		p.End()
		if err != nil {
			return err
		}
		return do(ctx, &surveyed{Broker: q, want: want, facts: facts, plan: topology.Compare(want, facts)})
	})
}

// listed asks those who can list: nil when there is nobody, and an error when one
// who was named does not answer.
func listed(ctx context.Context, q *connect.Broker) (*topology.Listed, error) {
	if q.Flags.Socket == "" && q.ManagementURL() != "" {
		c, vhost, err := q.API()
		if err != nil {
			return nil, err
		}
		return topology.List(ctx, c, vhost)
	}
	rows, err := q.All(ctx)
	switch {
	case errors.Is(err, connect.ErrCannotList), err != nil && q.Flags.Socket == "":
		return nil, nil // an embedded broker that runs elsewhere
	case err != nil:
		return nil, err
	}
	l := &topology.Listed{}
	for _, r := range rows {
		o := topology.Object{Kind: topology.KindQueue, Name: r.Name, Args: r.Arguments}
		o.Durable = r.Durable != nil && *r.Durable
		l.Objects = append(l.Objects, o)
	}
	return l, nil
}
