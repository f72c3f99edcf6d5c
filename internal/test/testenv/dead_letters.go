package testenv

import (
	"context"
	"errors"
	"fmt"
)

// replaceSupervisor is Erlang code that gives RabbitMQ's dead-letter workers a supervisor that does
// not restart them.
const replaceSupervisor = `Name = rabbit_fifo_dlx_sup,
	ok = supervisor:terminate_child(rabbit_sup, Name),
	ok = supervisor:delete_child(rabbit_sup, Name),
	ok = rabbit_sup:start_child(Name, rabbit_client_sup, start_link_worker, [{local, Name}, {rabbit_fifo_dlx_worker, start_link, []}])`

// startShared starts a node on which a failure of one queue's dead-letter worker affects no other queue.
//
// RabbitMQ removes a quorum queue whose declaration takes more than 5 s, as it can on a busy machine.
// It then restarts that queue's worker until the supervisor of all workers gives up, and refuses every
// later queue with at-least-once dead-lettering (github.com/rabbitmq/rabbitmq-server/issues/16652).
// On a shared node, that would fail all remaining tests. Private nodes keep RabbitMQ's own supervisor.
func startShared(ctx context.Context, o Options) (*Node, error) {
	n, err := Start(ctx, o)
	if err != nil {
		return nil, err
	}
	if _, err := n.Eval(ctx, replaceSupervisor); err != nil {
		return nil, errors.Join(fmt.Errorf("testenv: replace the supervisor of the dead-letter workers: %w", err), n.Stop())
	}
	return n, nil
}
