package amqp

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"strings"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

// RabbitMQ 3.13 and later can be configured to deny transient queues, those that are neither
// durable nor exclusive; 4.3 does so by default. It answers such a declaration by closing the
// whole connection, not just the channel; see creator.

// ErrTransientDenied means that the broker does not create queues that are neither durable
// nor exclusive. An error that wraps it also wraps [broker.ErrTopology].
var ErrTransientDenied = errors.New("the broker denies queues that are not durable")

// PermitTransient is the line of rabbitmq.conf that permits transient queues.
const PermitTransient = "deprecated_features.permit.transient_nonexcl_queues = true"

var deprecatedFeature = regexp.MustCompile("Feature `(\\w+)` is deprecated")

// deniesFeature reports whether the broker has refused a deprecated feature, such as transient queues or
// the argument x-queue-master-locator.
func deniesFeature(reply *amqp091.Error) bool {
	return deniesTransient(reply) || reply.Code == amqp091.InternalError && deprecatedFeature.MatchString(reply.Reason)
}

func deniesTransient(reply *amqp091.Error) bool {
	return reply.Code == amqp091.InternalError && strings.Contains(reply.Reason, "transient_nonexcl_queues")
}

// featureDenied is the error for a reply for which deniesFeature is true. It shows only the
// first line of the reply: the rest is a general text, cut off after 255 bytes.
func featureDenied(what operation, reply *amqp091.Error) error {
	text, _, _ := strings.Cut(reply.Reason, "\n")
	if !deniesTransient(reply) {
		feature := deprecatedFeature.FindStringSubmatch(reply.Reason)[1]
		return &taggedError{fmt.Errorf("amqp: %s: the broker denies a deprecated feature (%w); remove the queue argument that uses it, "+
			"or set deprecated_features.permit.%s = true in rabbitmq.conf and restart the broker",
			what, &broker.ReplyError{Code: reply.Code, Text: text}, feature), broker.ErrTopology}
	}
	return &taggedError{fmt.Errorf("amqp: %s: %w (%w); set %s in rabbitmq.conf and restart the broker, or use a durable queue",
		what, ErrTransientDenied, &broker.ReplyError{Code: reply.Code, Text: text}, PermitTransient), broker.ErrTopology}
}

// declareOnNewConn declares a queue on a new connection to d.URL, and closes that connection.
func (d Dialer) declareOnNewConn(ctx context.Context, q QueueSpec, args amqp091.Table) error {
	l, err := d.connect(ctx, "declare")
	if err != nil {
		return err
	}
	a := &Admin{d: d, connection: l}
	defer a.Close(ctx)
	return a.declareQueue(ctx, q, args)
}

// MayDeclareTransient finds out whether the broker creates queues that are neither durable nor
// exclusive, and changes nothing. On a separate connection it asks for a transient quorum queue.
// RabbitMQ refuses that in any case: first as transient (541) where those are denied, and
// otherwise because a quorum queue must be durable (406).
//
// name is a queue that does not exist and that the user may configure. If it is empty, a name
// that begins with magne.v1 is used.
func (a *Admin) MayDeclareTransient(ctx context.Context, name string) Grant {
	if product, _ := a.Product(); product != rabbitMQ {
		return Unclear
	}
	if name == "" {
		name = "magne.v1.nobody." + rand.Text()
	}
	switch reply, ok := replyOf(a.d.declareOnNewConn(ctx, QueueSpec{Name: name}, amqp091.Table{"x-queue-type": "quorum"})); {
	case ok && deniesTransient(reply):
		return Refused
	case ok && reply.Code == amqp091.PreconditionFailed:
		return Granted
	}
	return Unclear
}
