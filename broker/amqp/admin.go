package amqp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

// Errors that [Admin] operations wrap, for use with errors.Is. The error text also includes the
// broker's reply.
var (
	// ErrNoQueue means that the queue does not exist.
	ErrNoQueue = errors.New("no such queue")
	// ErrLocked means that the queue is exclusive to another connection, or that only its single
	// active consumer may read it.
	ErrLocked = errors.New("the queue is locked")
	// ErrConflict means that the queue exists with different arguments, or that it is in use or not
	// empty when the operation forbids that.
	ErrConflict = errors.New("the queue's arguments or state conflict with the request")
	// ErrLost means that the connection ended before the broker replied. The operation may or may not
	// have taken effect. Retry it with a new Admin.
	ErrLost = errors.New("the connection was lost")
)

// Admin inspects and modifies queues. It uses only AMQP, so it works the same way on every broker. It
// has its own connection, and opens a second one when a [Taking] republishes messages.
//
// An Admin is not safe for concurrent use, except for Declare, Delete, LookExchange, LookQueue, and May
// with the permission configure. Each method blocks until the broker has replied. If ctx ends first, the
// connection is closed and the Admin can no longer be used.
type Admin struct {
	d          Dialer
	connection *connection
	blocked    string // the broker's reason for blocking the connection; see Blocked

	inPlace bool     // see ReturnInPlace
	limit   int      // see SetDeliveryLimit
	copies  *session // publishes copies of messages that were read; nil until it is needed

	locks sync.Map // the names of the locks that this connection holds; Takings may release theirs concurrently

	hasOtherReader atomic.Bool   // a consumer has stayed on a dead-letter queue for longer than an instance does
	renewalLasts   time.Duration // tests set it; 0 means the constant
}

// Counts holds the numbers that AMQP reports for a queue. AMQP does not report the number of
// unsettled deliveries.
type Counts struct {
	Name             string
	Ready, Consumers int
}

// QueueSpec describes a single queue to declare, without a dead-letter queue or bindings.
type QueueSpec struct {
	Name       string
	Durable    bool
	AutoDelete bool
	Args       map[string]any
}

// Admin connects to the broker for administrative operations. It returns the same errors as Dial.
func (d Dialer) Admin(ctx context.Context) (*Admin, error) {
	d = d.withDefaults()
	d, l, err := d.open(ctx, "admin", false)
	if err != nil {
		return nil, err
	}
	return &Admin{d: d, connection: l}, nil
}

// Product returns the product name and version that the broker reports.
func (a *Admin) Product() (name, version string) {
	name, _ = a.connection.Properties["product"].(string)
	version, _ = a.connection.Properties["version"].(string)
	return name, version
}

// Session returns a session that consumes and publishes on the Admin's connection. Call it at most
// once, and close the session instead of the Admin. While the broker blocks the session, the methods of
// the Admin get no reply either.
func (a *Admin) Session() broker.Session {
	d := a.d
	d.OneConnection = true
	return newSession(d, a.connection)
}

// Close closes the connection. It takes at most about two seconds, and returns immediately when ctx
// ends.
func (a *Admin) Close(ctx context.Context) {
	if a.copies != nil {
		closePublisher(ctx, a.copies)
	}
	if a.blocked != "" {
		a.connection.socket.abort()
		return
	}
	a.connection.close(ctx)
}

// Blocked returns the broker's reason for blocking publishers, if [Admin.May] has run into a block,
// and otherwise "". The broker does not reply on a blocked connection.
func (a *Admin) Blocked() string { return a.blocked }

// Queue returns the message and consumer counts of an existing queue.
func (a *Admin) Queue(ctx context.Context, name string) (Counts, error) {
	var q amqp091.Queue
	err := a.step(ctx, newOperation(needsConfigure, "look at queue %q", name), func(ch *amqp091.Channel) (err error) {
		q, err = ch.QueueDeclarePassive(name, false, false, false, false, nil)
		return err
	})
	return Counts{Name: name, Ready: q.Messages, Consumers: q.Consumers}, err
}

// Declare creates a queue, or checks that the existing queue matches spec. If the name is empty, the
// broker generates one.
func (a *Admin) Declare(ctx context.Context, spec QueueSpec) (Counts, error) {
	args, err := toTable(spec.Args)
	if err != nil {
		return Counts{}, fmt.Errorf("amqp: arguments of queue %q: %w", spec.Name, err)
	}
	var q amqp091.Queue
	_, err = a.connection.declareDeadLetters(spec.Name, args, func(args amqp091.Table) error {
		return a.step(ctx, declaring(aQueue, spec.Name), func(ch *amqp091.Channel) (err error) {
			q, err = ch.QueueDeclare(spec.Name, spec.Durable, spec.AutoDelete, false, false, args)
			return err
		})
	})
	return Counts{Name: q.Name, Ready: q.Messages, Consumers: q.Consumers}, err
}

// Delete deletes a queue and its messages, and returns how many messages were ready. With ifUnused,
// the queue must have no consumers. With ifEmpty, it must have no messages. Unlike the broker, Delete
// treats a missing queue as an error.
func (a *Admin) Delete(ctx context.Context, name string, ifUnused, ifEmpty bool) (messages int, err error) {
	if _, err := a.Queue(ctx, name); err != nil {
		return 0, err
	}
	err = a.step(ctx, newOperation(needsConfigure, "delete queue %q", name), func(ch *amqp091.Channel) (err error) {
		messages, err = ch.QueueDelete(name, ifUnused, ifEmpty, false)
		return err
	})
	return messages, err
}

// refusesConditions recognizes RabbitMQ's reply to ifUnused or ifEmpty for a quorum queue. It closes the connection,
// but the outcome is known.
func refusesConditions(reply *amqp091.Error) bool {
	return reply.Code == amqp091.NotImplemented && strings.Contains(reply.Reason, "cannot delete")
}

// Purge removes the ready messages of a queue and returns their number. Unsettled deliveries are not
// removed.
func (a *Admin) Purge(ctx context.Context, name string) (messages int, err error) {
	err = a.step(ctx, newOperation(needsRead, "purge queue %q", name), func(ch *amqp091.Channel) (err error) {
		messages, err = ch.QueuePurge(name, false)
		return err
	})
	return messages, err
}

// step calls try and translates its error with explain.
func (a *Admin) step(ctx context.Context, what operation, f func(*amqp091.Channel) error) error {
	return a.explain(what, a.try(ctx, f))
}

// try runs f on a new channel, because the broker closes the channel when it refuses an operation.
// Closing the channel afterwards waits until the broker has processed all earlier commands.
func (a *Admin) try(ctx context.Context, f func(*amqp091.Channel) error) error {
	release := context.AfterFunc(ctx, a.connection.socket.abort)
	ch, err := a.connection.Channel()
	if err == nil {
		if err = f(ch); err == nil {
			err = ch.Close()
		}
	}
	if !release() && err != nil {
		err = context.Cause(ctx)
	}
	return err
}

// explain adds the name of the operation to err, and wraps the matching sentinel error.
func (a *Admin) explain(what operation, err error) error {
	if err == nil {
		return nil
	}
	reply, ok := replyOf(err)
	if !ok {
		_, client := errors.AsType[*amqp091.Error](err)
		// After a failed write, the client may not have noticed the end of the connection yet.
		_, network := errors.AsType[*net.OpError](err)
		writeFailed := network || errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrClosedPipe)
		if !writeFailed && (!client || !a.connection.IsClosed()) {
			return fmt.Errorf("amqp: %s: %w", what, err)
		}
		if lost := a.connection.socket.failure(); lost != nil {
			return fmt.Errorf("amqp: %s: %w: %w", what, ErrLost, lost)
		}
		return fmt.Errorf("amqp: %s: %w", what, ErrLost)
	}
	var sentinel error
	switch {
	case deniesFeature(reply):
		return featureDenied(what, reply)
	case isQueueLimit(reply):
		return notCreated(what, reply)
	case isExclusiveUse(reply):
		sentinel = ErrLocked
	case reply.Code == amqp091.NotFound:
		sentinel = ErrNoQueue
	case reply.Code == amqp091.PreconditionFailed, refusesConditions(reply):
		sentinel = ErrConflict
	case reply.Code == amqp091.AccessRefused:
		return fmt.Errorf("amqp: %s: %w: %s%s", what, broker.ErrForbidden, errorText(err), permissionHint(what))
	case a.connection.IsClosed():
		sentinel = ErrLost
	default:
		return fmt.Errorf("amqp: %s: %s", what, errorText(err))
	}
	return fmt.Errorf("amqp: %s: %w: %s", what, sentinel, errorText(err))
}
