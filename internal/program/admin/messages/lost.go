package messages

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/brokerlimit"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
)

// A command has several connections. It can do without some of them, for example during an alarm or without a
// permission. But if one is lost, the command must fail, because repeating it would do more.

// MarkLost makes an error of a session or a fleet client wrap amqp.ErrLost if its cause is a lost connection. Such
// errors have no type of their own, so it excludes the other causes.
func MarkLost(err error) error {
	others := []error{
		context.Canceled, context.DeadlineExceeded, fleet.ErrNobody, fleet.ErrNoReply, fleet.ErrNoLeader, fleet.ErrBlocked, sendqueue.ErrStalled,
		broker.ErrForbidden, broker.ErrRefused, broker.ErrUnroutable, broker.ErrInvalid, broker.ErrTooLarge, broker.ErrTopology, broker.ErrChannelClosed,
	}
	if err == nil || brokerlimit.Connections(err) || slices.ContainsFunc(others, func(other error) bool { return errors.Is(err, other) }) {
		return err
	}
	return fmt.Errorf("%w%.0w", err, amqp.ErrLost) // %.0w wraps an error without printing it
}
