package amqp

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/brokerlimit"
	"github.com/magne-actors/magne-actors/internal/queuemode"
)

// replyOf returns the broker's reply in err. ok is false for errors that amqp091-go generates itself
// (Server is false), because they can mislead: it reports a disconnect during the handshake as "403
// username or password not allowed".
func replyOf(err error) (reply *amqp091.Error, ok bool) {
	reply, ok = errors.AsType[*amqp091.Error](err)
	return reply, ok && reply.Server
}

// errorText formats err for a message: the broker's reply code and text, or the text of a local
// error.
func errorText(err error) string {
	if reply, ok := replyOf(err); ok {
		return fmt.Sprintf("%d %s", reply.Code, reply.Reason)
	}
	if reply, ok := errors.AsType[*amqp091.Error](err); ok {
		return reply.Reason
	}
	return err.Error()
}

// isDenied reports whether the broker refused the login or the virtual host permanently. RabbitMQ
// also replies 530 when a connection limit is reached, which is temporary.
func isDenied(err error) bool {
	reply, ok := replyOf(err)
	if !ok {
		return false
	}
	switch reply.Code {
	case amqp091.AccessRefused:
		return true
	case amqp091.NotAllowed:
		return !brokerlimit.Connections(toReplyError(reply))
	}
	return false
}

// isExclusiveUse reports whether the reply means that another connection currently has exclusive use
// of the queue.
func isExclusiveUse(reply *amqp091.Error) bool {
	return reply.Code == amqp091.ResourceLocked ||
		reply.Code == amqp091.AccessRefused && strings.HasSuffix(reply.Reason, "' in exclusive use")
}

// classify wraps an error from a declaration or basic.consume with the matching sentinel error, and
// adds advice. The result always includes the broker's text.
func classify(what operation, err error) error {
	reply, ok := replyOf(err)
	if !ok {
		return fmt.Errorf("amqp: %s: %w", what, err)
	}
	sentinel := error(nil)
	advice := ""
	switch {
	case reply.Code == amqp091.ConnectionForced:
		return forcedClose(what, reply)
	case deniesFeature(reply):
		return featureDenied(what, reply)
	case isQueueLimit(reply):
		return &taggedError{notCreated(what, reply), broker.ErrChannelClosed}
	case isExclusiveUse(reply):
	case reply.Code == amqp091.NotFound:
		sentinel = broker.ErrTopology
		advice = missingHint(what)
	case reply.Code == amqp091.PreconditionFailed:
		sentinel = broker.ErrTopology
		advice = conflictHint(what, reply)
	case reply.Code == amqp091.AccessRefused:
		sentinel = broker.ErrForbidden
		advice = permissionHint(what)
	}
	// The broker closes the channel whenever it refuses an operation.
	if sentinel == nil {
		return &taggedError{fmt.Errorf("amqp: %s: %w", what, toReplyError(reply)), broker.ErrChannelClosed}
	}
	return &taggedError{fmt.Errorf("amqp: %s: %w: %w%s", what, sentinel, toReplyError(reply), advice), broker.ErrChannelClosed}
}

// forcedClose returns the error for a call that a shutdown or an operator has interrupted. It is not a refusal, so the
// call may be repeated on a new connection.
func forcedClose(what operation, reply *amqp091.Error) error {
	return fmt.Errorf("amqp: %s: connection lost: %w", what, toReplyError(reply))
}

// useExisting names the setting for a queue that another application has declared.
const useExisting = "declare: existing (broker.DeclareExisting in Go)"

// missingHint returns advice for a missing queue or exchange. One that belongs to another application must
// not be created with our arguments, because that application's own declaration would then fail.
func missingHint(what operation) string {
	const apply = "run `magne-actors topology apply` to create it"
	if what.isOwn {
		return "; " + apply
	}
	return "; if another application declares it, start that application; otherwise " + apply
}

// isConflict reports whether the object exists with other arguments. The broker uses the same reply code
// for arguments that are invalid.
func isConflict(reply *amqp091.Error) bool { return strings.Contains(reply.Reason, "inequivalent arg") }

// conflictHint returns advice for the reply PRECONDITION_FAILED.
func conflictHint(what operation, reply *amqp091.Error) string {
	switch {
	case !isConflict(reply) && what.declares == aQueue:
		return "; correct the pool's queue_arguments or durable, or set x-queue-type in queue_arguments to a type that supports them"
	case !isConflict(reply):
		return ""
	}
	if most := queuemode.ExistingPriorities(reply.Reason); most != "" {
		return "; it exists with the priorities 0 to " + most + ", which cannot change: give the pool priorities: " + most +
			" (Priorities in Go), and reload or restart the instance; jobs that need other priorities need a new queue"
	}
	setting := useExisting
	if what.declares == anExchange { // the queue may not exist yet
		setting = "declare: passive, run `magne-actors topology apply`"
	}
	advice := "; it exists with other arguments: to use it as it is, give the pool " + setting + ", and reload or restart the instance"
	if changedByPriorities.MatchString(reply.Reason) {
		advice += "; if you have added or changed priorities, delete the queue once it is empty, or undo that and give the jobs that need them a new queue"
	}
	return advice
}

// changedByPriorities matches the refusals of a queue that is declared with priorities. That is a classic
// queue, without the arguments of a quorum queue.
var changedByPriorities = regexp.MustCompile(`'x-max-priority'.*received (the value )?'|received (the value )?'classic'|` +
	`'x-(dead-letter-strategy|delivery-limit|overflow)'.*received none`)

func isQueueLimit(reply *amqp091.Error) bool { return brokerlimit.Queues(toReplyError(reply)) }

// mayBeClusterNotFormed reports whether RabbitMQ may have failed to start a quorum queue's replicas.
// RabbitMQ truncates a reply to 255 bytes, so with long names of nodes or queues the cause is missing.
func mayBeClusterNotFormed(reply *amqp091.Error) bool {
	causeIsMissing := strings.Contains(reply.Reason, "Cannot declare quorum queue") && strings.HasSuffix(reply.Reason, "...")
	return causeIsMissing || strings.Contains(reply.Reason, "cluster_not_formed")
}

// notCreated returns the error for a missing queue that the broker does not create, although the
// declaration is valid and permitted.
func notCreated(what operation, reply *amqp091.Error) error {
	if reply.Code == amqp091.ConnectionForced {
		return forcedClose(what, reply)
	}
	advice := "see the broker's log"
	switch {
	case isQueueLimit(reply):
		advice = "raise the limit on queues (max-queues), or delete queues that are not needed"
	case mayBeClusterNotFormed(reply):
		advice = "check that most nodes of the cluster are up; if RabbitMQ's log mentions rabbit_fifo_dlx_sup, its dead-lettering has stopped: restart that node"
	}
	return &taggedError{fmt.Errorf("amqp: %s: the broker does not create it: %w; %s", what, toReplyError(reply), advice), broker.ErrTopology}
}

// permissionHint returns advice that names the permission needed for a refused operation. RabbitMQ up to 3.x
// does not say which permission is missing.
func permissionHint(what operation) string {
	if what.permission == needsNothing {
		return ""
	}
	return "; the user needs the permission " + string(what.permission) + " for that name: `magne-actors topology permissions` prints what each kind of user needs"
}

// toReplyError converts amqp091-go's error type to that of package broker.
func toReplyError(reply *amqp091.Error) *broker.ReplyError {
	return &broker.ReplyError{Code: reply.Code, Text: reply.Reason}
}

// precondition is the prefix of reply texts with code 406.
const precondition = "PRECONDITION_FAILED - "

// channelClosedError returns the error for a consumer whose channel has closed. reply is nil if no
// reason was given. The texts compared here come from RabbitMQ's rabbit_channel.erl.
func channelClosedError(queue string, reply *amqp091.Error) error {
	if reply == nil {
		return fmt.Errorf("amqp: consume %q: channel closed", queue)
	}
	if !reply.Server {
		return fmt.Errorf("amqp: consume %q: channel closed: %s", queue, errorText(reply))
	}
	err := fmt.Errorf("amqp: consume %q: %w: %w", queue, broker.ErrChannelClosed, toReplyError(reply))
	var sentinel error
	switch {
	case strings.HasPrefix(reply.Reason, precondition+"delivery acknowledgement on channel"):
		sentinel = broker.ErrAckTimeout
	case strings.HasPrefix(reply.Reason, precondition+"unknown delivery tag"):
		sentinel = broker.ErrUnknownTag
	default:
		return err
	}
	if sentinel == broker.ErrAckTimeout { //nolint:errorlint // it is that very value
		err = fmt.Errorf("%w; set broker.ack_timeout to the broker's timeout, or raise consumer_timeout on the broker", err)
	}
	return &taggedError{err, sentinel}
}

// sizeLimit returns the broker's maximum body size in bytes, if the broker closed the channel because
// a message exceeded it. The text comes from rabbit_channel.erl and is the same in all RabbitMQ
// releases.
func sizeLimit(reply *amqp091.Error) (most int, known bool) {
	if reply == nil || !reply.Server || !strings.HasPrefix(reply.Reason, precondition+"message size ") {
		return 0, false
	}
	most, err := strconv.Atoi(reply.Reason[strings.LastIndexByte(reply.Reason, ' ')+1:])
	return most, err == nil
}

// refusalMatches reports whether the broker's reason for closing a channel applies to publications
// with this exchange and routing key, and not only to others on the same channel.
func refusalMatches(reason, exchange, key string) bool {
	before, _, found := strings.Cut(reason, "exchange '"+cmp.Or(exchange, "amq.default")+"' in vhost '")
	return found && (!strings.Contains(before, "'") || strings.HasSuffix(before, " topic '"+key+"' in "))
}

func tooLarge(size, most int) error {
	return fmt.Errorf("%w: the body has %d bytes, and the broker's max_message_size is %d", broker.ErrTooLarge, size, most)
}

// taggedError makes errors.Is match a sentinel error without adding the sentinel's text to the
// message.
type taggedError struct {
	error
	sentinel error
}

func (e *taggedError) Unwrap() []error { return []error{e.error, e.sentinel} }
