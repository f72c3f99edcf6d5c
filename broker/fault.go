package broker

import (
	"errors"
	"fmt"
)

// These errors say why a session could not be opened, or why a session or consumer ended. An error
// wraps all of them that apply, and may also wrap errors such as [ErrDenied]. [FaultOf] reduces it to
// a single category.
var (
	// ErrUnreachable means that no connection could be made: it was refused, there is no route or no
	// such host, or the dial timed out.
	ErrUnreachable = errors.New("broker unreachable")
	// ErrSilent means that the broker has sent nothing for one and a half heartbeat intervals, or has
	// read nothing for the write timeout. This happens when the network drops all packets.
	ErrSilent = errors.New("the broker has stopped responding")
	// ErrVhost means that the virtual host does not exist or the user has no access to it. The error
	// also wraps ErrDenied.
	ErrVhost = errors.New("virtual host not available")
	// ErrCancelled means that the broker has cancelled a consumer (basic.cancel) and left the
	// connection open. The broker gives no reason. The queue may have been deleted, its node or
	// leader may be down, or, from RabbitMQ 4.3 on, a delivery may have exceeded the consumer
	// timeout.
	ErrCancelled = errors.New("consumer cancelled by the broker")
	// ErrChannelClosed means that the broker has closed a consumer's channel. [ErrorCode] returns the
	// reply code.
	ErrChannelClosed = errors.New("channel closed by the broker")
	// ErrUnknownTag means that the broker has closed a channel because the client settled an unknown
	// or already settled delivery. This is always a bug in the client. The error also wraps
	// ErrChannelClosed.
	ErrUnknownTag = errors.New("settlement of an unknown delivery")
	// ErrAckTimeout means that the broker has closed a channel because a delivery was not settled
	// within the consumer timeout (RabbitMQ up to 4.2). The error also wraps ErrChannelClosed.
	ErrAckTimeout = errors.New("a delivery was not acked within the broker's consumer timeout")
)

// ReplyError is the AMQP reply code and text with which the broker refused an operation. It is
// wrapped in an error that names the operation.
type ReplyError struct {
	Code int // AMQP reply code, such as 404
	Text string
}

// Error returns the code and the text.
func (e *ReplyError) Error() string { return fmt.Sprintf("%d %s", e.Code, e.Text) }

// ErrorCode returns the reply code of the [ReplyError] in err, or 0 if err does not contain one.
func ErrorCode(err error) int {
	if reply, ok := errors.AsType[*ReplyError](err); ok {
		return reply.Code
	}
	return 0
}

// Fault is the category of a failure of a dial, a session or a consumer. The values appear in events
// and metrics, so they do not change.
type Fault string

// The values of Fault. Errors from a closed channel also have a reply code, see [ErrorCode].
const (
	FaultNone          Fault = ""
	FaultLost          Fault = "connection_lost" // closed by the broker, or a network error
	FaultUnreachable   Fault = "unreachable"
	FaultSilent        Fault = "blackholed"
	FaultDenied        Fault = "auth_failed"
	FaultVhost         Fault = "vhost_gone"
	FaultCancelled     Fault = "consumer_cancelled"
	FaultUnknownTag    Fault = "unknown_tag"
	FaultAckTimeout    Fault = "ack_timeout"
	FaultTopology      Fault = "topology" // a queue is missing or has different arguments
	FaultForbidden     Fault = "forbidden"
	FaultChannelClosed Fault = "channel_closed"
)

// FaultOf returns the most specific category for an error from a dial, a session or a consumer. It
// returns FaultLost if no other category matches, and FaultNone for nil.
func FaultOf(err error) Fault {
	if err == nil {
		return FaultNone
	}
	for _, is := range []struct {
		err   error
		fault Fault
	}{
		{ErrAckTimeout, FaultAckTimeout},
		{ErrUnknownTag, FaultUnknownTag},
		{ErrCancelled, FaultCancelled},
		{ErrTopology, FaultTopology},
		{ErrVhost, FaultVhost},
	} {
		if errors.Is(err, is.err) {
			return is.fault
		}
	}
	closed := errors.Is(err, ErrChannelClosed)
	switch {
	case closed && ErrorCode(err) == 403:
		return FaultForbidden
	case closed:
		return FaultChannelClosed
	case errors.Is(err, ErrDenied):
		return FaultDenied
	case errors.Is(err, ErrSilent):
		return FaultSilent
	case errors.Is(err, ErrUnreachable):
		return FaultUnreachable
	}
	return FaultLost
}
