package queuecmd

import (
	"context"
	"errors"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/internal/exit"
)

// explainLook gives an error of these commands its exit status and a hint.
func explainLook(err error) error {
	switch {
	case errors.Is(err, amqp.ErrNoQueue):
		return exit.Failed(exit.CodeError, err, "`magne-actors run` declares the dead-letter queues of its pools; or check the name")
	case errors.Is(err, amqp.ErrCannotRepublish):
		return explainUnread(err)
	case errors.Is(err, context.Canceled):
		return exit.Failed(exit.CodeError, errors.New("interrupted"), "what was not done yet is in the queue as before")
	}
	return connect.Refused(err)
}

// explainUnread adds advice to the error of a queue that was not safe to read.
func explainUnread(err error) error {
	const inPlace = "if you know that the queue has no delivery limit, --in-place reads it without republishing"
	if errors.Is(err, broker.ErrDenied) {
		return exit.Failed(exit.CodeError, err, "grant that permission or use another user; "+inPlace)
	}
	return exit.Failed(exit.CodeTemporary, err, "try again when the broker accepts publications; "+inPlace)
}

// explainMove gives the error of a mover its exit status and a hint.
func explainMove(err error) error {
	switch {
	case exit.Status(err) == exit.CodeUnreachable: // connect.Unreachable has already added advice
		return err
	case errors.Is(err, amqp.ErrCannotRepublish):
		return explainUnread(err)
	case errors.Is(err, broker.ErrUnroutable):
		return exit.Failed(exit.CodeError, err, "there is no such queue: `magne-actors run` declares those of its pools, or check the name. What was not confirmed stays")
	case errors.Is(err, broker.ErrRefused), errors.Is(err, broker.ErrUnknown), errors.Is(err, amqp.ErrLost):
		return exit.Failed(exit.CodeTemporary, err, "the queue may be full or have no leader, or the connection was lost: try again. What was not confirmed stays, and may be there twice")
	case errors.Is(err, context.DeadlineExceeded):
		return exit.Failed(exit.CodeTemporary, errors.New("stopped, because --timeout is over"), "the same command goes on with the rest; --timeout gives it more time")
	}
	return explainLook(err)
}

// explainDelay gives an error of these commands its exit status and a hint.
func explainDelay(err error) error {
	if errors.Is(err, amqp.ErrNoQueue) {
		return exit.Failed(exit.CodeError, err, "the queues for delays are only there in part: `magne-actors publish --in 1s` declares them")
	}
	return explainMove(err)
}
