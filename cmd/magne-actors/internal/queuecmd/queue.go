package queuecmd

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// queueTimeout is the default --timeout of the queue commands.
const queueTimeout = 30 * time.Second

// NewQueueCmd returns the command `queue`.
func NewQueueCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "queue",
		Short: "Inspect, declare, purge and delete queues",
		Long: "queue inspects and changes the queues of a broker. It uses AMQP, so it works on both RabbitMQ and\n" +
			"the embedded broker. The broker is that of the configuration, or the one that --url names.\n\n" +
			"Exit status: 0 ok, 1 no such queue, locked, in use or otherwise refused, 2 usage,\n" +
			"3 the broker cannot be reached, 75 the command did not finish in time.",
		Example: "  magne-actors queue list\n  magne-actors queue peek work -n 3",
		Args:    term.NoSuchCommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },

		SuggestionsMinimumDistance: 2,
	}
	cmd.AddCommand(newQueueListCmd(e), newQueueShowCmd(e), newQueuePeekCmd(e), newQueuePurgeCmd(e), newQueueDeclareCmd(e), newQueueDeleteCmd(e))
	return cmd
}

// noPools is the error of a command that lists the pools' queues, if only the broker's URL is known.
func noPools(command string) error {
	return exit.UsageError(errors.New("without a configuration there are no pools, and AMQP cannot list the queues of a broker"),
		"name a queue, as in `magne-actors %s QUEUE`, or run this command where the instance runs;\n"+
			"  `magne-actors queue list --all --management URL` lists the queues of RabbitMQ", command)
}

// poolQueues returns the names of the pools' queues and dead-letter queues.
func poolQueues(q *connect.Broker) []string {
	var names []string
	seen := map[string]bool{}
	for i := range q.File.Pools {
		own := q.File.Pools[i].BrokerQueue()
		for b := &own; b != nil; b = b.Dead {
			if !seen[b.Name] {
				seen[b.Name] = true
				names = append(names, b.Name)
			}
		}
	}
	return names
}
