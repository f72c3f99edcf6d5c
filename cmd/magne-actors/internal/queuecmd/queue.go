package queuecmd

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
)

// queueTimeout is how long a command about queues may take by default.
const queueTimeout = 30 * time.Second

func NewQueueCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "queue",
		Short: "Look at queues and change them",
		Long: "queue looks at the queues of a broker and changes them, by AMQP and so alike for RabbitMQ and for\n" +
			"the embedded broker. The broker is that of the configuration, or the one that --url names.\n\n" +
			"Exit status: 0 ok, 1 no such queue, locked, in use or otherwise refused, 2 usage,\n" +
			"3 the broker cannot be reached, 75 it has not answered in time.",
		Example: "  magne-actors queue list\n  magne-actors queue peek work -n 3",
		Args:    term.NoSuchCommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },

		SuggestionsMinimumDistance: 2,
	}
	cmd.AddCommand(newQueueListCmd(e), newQueueShowCmd(e), newQueuePeekCmd(e), newQueuePurgeCmd(e), newQueueDeclareCmd(e), newQueueDeleteCmd(e))
	return cmd
}

// poolQueues are the queues of the pools and those of their dead letters.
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
