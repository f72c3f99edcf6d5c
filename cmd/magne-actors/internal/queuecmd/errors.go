package queuecmd

import (
	"context"
	"errors"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// explainScan adds an exit status and advice to an error from reading a queue.
func explainScan(err error) error {
	switch {
	case errors.Is(err, amqp.ErrNoQueue):
		return exit.Failed(exit.CodeError, err, "`magne-actors run` declares the dead-letter queues of its pools, and `magne-actors topology apply` those of pools with declare: passive; or check the name")
	case errors.Is(err, amqp.ErrCannotRepublish):
		return explainRepublish(err)
	case errors.Is(err, context.Canceled):
		return exit.Failed(exit.CodeError, errors.New("interrupted"), "the messages that were not processed are still in the queue: run the same command again to continue")
	}
	return connect.Refused(err)
}

// explainRepublish adds advice to the error of a queue that was not safe to read.
func explainRepublish(err error) error {
	const inPlace = "if you know that the queue has no delivery limit, --in-place reads it without republishing; `magne-actors doctor` names low limits"
	if errors.Is(err, broker.ErrDenied) {
		return exit.Failed(exit.CodeError, err, "grant that permission or use another user; "+inPlace)
	}
	return exit.Failed(exit.CodeTemporary, err, "try again when the broker accepts publications; "+inPlace)
}

// explainMove adds an exit status and advice to an error from an operation that publishes or deletes
// messages.
func explainMove(err error) error {
	switch {
	case exit.Status(err) == exit.CodeUnreachable: // connect.Unreachable has already added advice
		return err
	case errors.Is(err, amqp.ErrCannotRepublish):
		return explainRepublish(err)
	case errors.Is(err, broker.ErrUnroutable):
		return exit.Failed(exit.CodeError, err, "the destination queue does not exist: check its name, or start `magne-actors run` to declare the pools' queues. Unconfirmed messages were not removed")
	case errors.Is(err, amqp.ErrLost):
		return exit.Failed(exit.CodeTemporary, err, "the connection was lost: run the command again to finish. Messages that are counted as done\n"+
			"  may still be in their old place, and those that were being moved may now exist twice")
	case errors.Is(err, broker.ErrRefused), errors.Is(err, broker.ErrUnknown):
		return exit.Failed(exit.CodeTemporary, err, "the queue may be full or have no leader, or the connection was lost: try again. Unconfirmed messages were not removed, and may now exist twice")
	case errors.Is(err, context.DeadlineExceeded):
		return exit.Failed(exit.CodeTemporary, errors.New("timed out before all messages were processed"), "run the same command again to continue, or use a longer --timeout")
	}
	return explainScan(err)
}

// explainDelay adds an exit status and advice to an error of a delayed command.
func explainDelay(err error) error {
	if errors.Is(err, amqp.ErrNoQueue) {
		return exit.Failed(exit.CodeError, err, "some delay queues are missing: `magne-actors publish --in 1s` declares them")
	}
	return explainMove(err)
}

// explainRemoval adds an exit status and advice to an error of `queue purge` or `queue delete`.
func explainRemoval(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return explainMove(ctx.Err())
	}
	return connect.Refused(err)
}
