package amqp

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// Right is one RabbitMQ permission on one exchange or queue.
type Right struct {
	Permission string `json:"permission"` // configure, write or read
	Kind       string `json:"kind"`       // exchange or queue
	Name       string `json:"name"`       // "" is the default exchange, which permissions call amq.default
}

// String describes the permission, for example: write on exchange "amq.default".
func (r Right) String() string {
	return fmt.Sprintf("%s on %s %q", r.Permission, r.Kind, r.Resource())
}

// Resource returns the name that RabbitMQ matches against permission patterns.
func (r Right) Resource() string {
	if r.Kind == "exchange" && r.Name == "" {
		return "amq.default"
	}
	return r.Name
}

// Grant is the result of a permission check.
type Grant string

const (
	Granted Grant = "granted"
	Refused Grant = "refused"
	Unclear Grant = "unclear" // the broker is not RabbitMQ, or its reply was unexpected
)

// May checks whether the connection's user has a permission, without changing anything. words is the
// broker's reply text.
//
// May sends a request that RabbitMQ always refuses: with 403 if the permission is missing, and
// otherwise with 406 because the request is invalid. It tests configure with an argument of the wrong
// type, read with a consumer that has such an argument, and write with an unroutable message that
// names another user. This relies on RabbitMQ checking the permission first, as 3.10.8 does.
//
// Check write permissions last. During an alarm, the broker stops replying after that check, see
// [Admin.Blocked].
func (a *Admin) May(ctx context.Context, r Right) (g Grant, words string, err error) {
	if product, _ := a.Product(); product != "RabbitMQ" {
		return Unclear, product + " is not RabbitMQ, so its permissions cannot be checked", nil
	}
	ask, ok := map[Right]func(*amqp091.Channel, string) error{
		{Permission: "configure", Kind: "queue"}:    askConfigureQueue,
		{Permission: "configure", Kind: "exchange"}: askConfigureExchange,
		{Permission: "write", Kind: "exchange"}:     askWrite,
		{Permission: "read", Kind: "queue"}:         askRead,
	}[Right{Permission: r.Permission, Kind: r.Kind}]
	if !ok {
		return Unclear, "this permission cannot be checked without using it", nil
	}
	if a.blocked != "" {
		return Unclear, a.blocked, nil
	}
	try := a.try
	if r.Permission == "write" {
		try = a.tryUnlessBlocked
	}
	err = try(ctx, func(ch *amqp091.Channel) error { return ask(ch, r.Name) })
	reply, isReply := replyOf(err)
	switch {
	case a.blocked != "":
		return Unclear, a.blocked, nil
	case err == nil:
		return Unclear, "the broker unexpectedly accepted the test request", nil
	case !isReply:
		return Unclear, "", a.explain(operation{text: "check the permission " + r.String()}, err)
	case reply.Code == amqp091.AccessRefused && !isExclusiveUse(reply):
		return Refused, errorText(err), nil
	case reply.Code == amqp091.PreconditionFailed, reply.Code == amqp091.NotFound, isExclusiveUse(reply):
		return Granted, errorText(err), nil
	}
	return Unclear, errorText(err), nil
}

// tryUnlessBlocked calls try, and gives up when the broker blocks the connection. The broker may still
// refuse the message that causes the block, so it can be the next check that gets no reply.
//
// Goroutines: the one that calls try has ended when this function returns. It runs no user code, so a
// panic is a bug and ends the program.
func (a *Admin) tryUnlessBlocked(ctx context.Context, f func(*amqp091.Channel) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- a.try(ctx, f) }()
	select {
	case err := <-done:
		return err
	case b, open := <-a.connection.blocks:
		if open {
			a.blocked = cmp.Or(b.Reason, "no reason given")
			cancel()
		}
		return <-done
	}
}

// wrongType is an invalid value for the string arguments that it is used for.
const wrongType = int32(0)

// askConfigureQueue declares a queue with an invalid argument. The queue is exclusive, so if the
// broker did create it, it would be deleted with the connection.
func askConfigureQueue(ch *amqp091.Channel, name string) error {
	_, err := ch.QueueDeclare(name, false, true, true, false, amqp091.Table{"x-dead-letter-exchange": wrongType})
	return err
}

func askConfigureExchange(ch *amqp091.Channel, name string) error {
	return ch.ExchangeDeclare(name, amqp091.ExchangeDirect, false, true, false, false, amqp091.Table{"alternate-exchange": wrongType})
}

func askRead(ch *amqp091.Channel, name string) error {
	_, err := ch.Consume(name, "", false, false, false, false, amqp091.Table{"x-priority": "high"})
	return err
}

// askWrite publishes an invalid message and waits until the broker closes the channel or returns the
// message.
func askWrite(ch *amqp091.Channel, exchange string) error {
	if err := ch.Confirm(false); err != nil {
		return err
	}
	ended := ch.NotifyClose(make(chan *amqp091.Error, 1))
	returned := ch.NotifyReturn(make(chan amqp091.Return, 1))
	key := "magne.v1.nobody." + rand.Text()
	if err := ch.Publish(exchange, key, true, false, amqp091.Publishing{UserId: key}); err != nil {
		return err
	}
	select {
	case reason, told := <-ended:
		if !told || reason == nil {
			return amqp091.ErrClosed
		}
		return reason
	case <-returned: // the user may write, and may also publish under other user names
		return &amqp091.Error{Code: amqp091.PreconditionFailed, Reason: "the test message was accepted and returned as unroutable", Server: true}
	}
}
