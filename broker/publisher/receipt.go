package publisher

import (
	"context"
	"errors"
	"fmt"

	"github.com/magne-actors/magne-actors/broker"
)

// Outcome says where an accepted publication is stored. The zero value means that it was not
// accepted.
type Outcome uint8

// The outcomes.
const (
	Confirmed Outcome = iota + 1 // the message is in a queue on the broker
	Spooled                      // the message is fsynced to disk and will be published later
)

// String returns "confirmed", "spooled" or "not accepted".
func (o Outcome) String() string {
	switch o {
	case Confirmed:
		return "confirmed"
	case Spooled:
		return "spooled"
	default:
		return "not accepted"
	}
}

// Receipt provides the result of one call of [Publisher.Async].
type Receipt struct {
	id      string
	done    chan struct{}
	outcome Outcome
	err     error
}

// MessageID returns the id of the published message. It is a generated id if the publication had
// none.
func (r *Receipt) MessageID() string { return r.id }

// Done is closed when the result is available. That happens at the latest when the publication's
// context ends or the Publisher is closed.
func (r *Receipt) Done() <-chan struct{} { return r.done }

// Result waits for the result of the publication. It returns the same errors as [Publisher.Publish].
func (r *Receipt) Result() (Outcome, error) {
	<-r.done
	return r.outcome, r.err
}

// Error describes a publication that was not accepted, or whose outcome is unknown.
type Error struct {
	// MessageID is the id of the message. Publishing it again with the same id is safe if consumers
	// drop duplicates.
	MessageID string
	// Tries is how often the message was sent to the broker.
	Tries int
	// Err is the reason, see [Publisher.Publish].
	Err error
}

// Error returns the reason and the message-id.
func (e *Error) Error() string {
	if e.Tries > 1 {
		return fmt.Sprintf("publish message %s, try %d: %v", e.MessageID, e.Tries, e.Err)
	}
	return fmt.Sprintf("publish message %s: %v", e.MessageID, e.Err)
}

// Unconfirmed reports whether the Publisher gave up waiting for the broker, as it does during an
// outage. If a task fails with such an error and its own delivery was lost too, its job runs again
// without using up an attempt.
func (e *Error) Unconfirmed() bool {
	return errors.Is(e.Err, broker.ErrUnknown) || errors.Is(e.Err, context.DeadlineExceeded) || errors.Is(e.Err, context.Canceled)
}

// Unwrap returns the reason.
func (e *Error) Unwrap() error { return e.Err }

// maybeQueuedError makes a refusal match broker.ErrUnknown, without that error's text about a lost connection.
type maybeQueuedError struct{ error }

func (e maybeQueuedError) Unwrap() []error { return []error{e.error, broker.ErrUnknown} }
