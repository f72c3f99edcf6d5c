package amqp

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"pgregory.net/rapid"

	"github.com/magne-actors/magne-actors/broker"
)

func TestSpread(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		credit := rapid.IntRange(1, maxConsumerChannels*maxPrefetch).Draw(t, "credit")
		span := rapid.IntRange(1, 100_000).Draw(t, "span")
		shares := spread(credit, span)
		sum, least, most := 0, credit, 0
		for _, n := range shares {
			sum, least, most = sum+n, min(least, n), max(most, n)
		}
		switch {
		case sum != credit:
			t.Errorf("the prefetches add up to %d", sum)
		case least < 1 || most > maxPrefetch || most-least > 1:
			t.Errorf("the prefetches are between %d and %d", least, most)
		case len(shares) > maxConsumerChannels:
			t.Errorf("%d channels", len(shares))
		case most > span && len(shares) < maxConsumerChannels:
			t.Errorf("%d on a channel, with %d channels", most, len(shares))
		case credit <= min(span, maxPrefetch) && len(shares) != 1:
			t.Errorf("a small window is on %d channels", len(shares))
		}
	})
}

func TestSupported(t *testing.T) {
	for _, c := range []struct {
		product, version string
		want             bool
	}{
		{"RabbitMQ", "3.9.29", false},
		{"RabbitMQ", "3.10.0", true},
		{"RabbitMQ", "3.10.8+deb", true},
		{"RabbitMQ", "4.0.1-rc.1", true},
		{"RabbitMQ", "10.0", true},
		{"RabbitMQ", "", false},
		{"RabbitMQ", "new", false},
		{"RabbitMQ", "2.99", false},
		{"other", "0.1", true},
	} {
		err := (Dialer{}).supported(amqp091.Table{"product": c.product, "version": c.version})
		if (err == nil) != c.want {
			t.Errorf("%s %q: got %v, want supported %v", c.product, c.version, err, c.want)
		}
	}
	if err := (Dialer{}).supported(nil); err != nil {
		t.Errorf("a server without properties: %v", err)
	}
}

func TestClassify(t *testing.T) {
	for _, c := range []struct {
		reply amqp091.Error
		want  error
	}{
		{amqp091.Error{Code: 404, Server: true}, broker.ErrTopology},
		{amqp091.Error{Code: 406, Server: true}, broker.ErrTopology},
		{amqp091.Error{Code: 403, Server: true}, broker.ErrForbidden},
		{amqp091.Error{Code: 403, Server: true, Reason: "ACCESS_REFUSED - queue 'q' in vhost '/' in exclusive use"}, nil},
		{amqp091.Error{Code: 403, Server: true, Reason: "ACCESS_REFUSED - access to queue 'exclusive' in vhost '/' refused for user 'u'"}, broker.ErrForbidden},
		{amqp091.Error{Code: 405, Server: true}, nil},
		{amqp091.Error{Code: 404, Server: false}, nil},
	} {
		err := classify(declaring(aQueue, "q"), &c.reply)
		for _, meaning := range []error{broker.ErrTopology, broker.ErrForbidden} {
			if errors.Is(err, meaning) != (meaning == c.want) { //nolint:errorlint // the very value is compared
				t.Errorf("%+v: got %v, want %v", c.reply, err, c.want)
			}
		}
	}
}

func TestAdviceDependsOnTheOperationAndNotOnItsWording(t *testing.T) {
	refused := amqp091.Error{Code: amqp091.AccessRefused, Server: true}
	missing := amqp091.Error{Code: amqp091.NotFound, Server: true}
	invalid := amqp091.Error{Code: amqp091.PreconditionFailed, Server: true}
	conflict := amqp091.Error{Code: amqp091.PreconditionFailed, Server: true, Reason: "inequivalent arg 'durable'"}
	priorities := conflict
	priorities.Reason = "inequivalent arg 'x-max-priority' for queue 'q' in vhost '/': received none but current is the value '5' of type 'signedint'"
	for _, c := range []struct {
		what  operation
		reply amqp091.Error
		want  string
	}{
		{newOperation(needsRead, "renew the consumer of %q", "q"), refused, "; the user needs the permission read for"},
		{newOperation(needsWriteAndRead, "check %q", "q"), refused, "; the user needs the permission write (on what is bound)"},
		{declaring(aQueue, "q"), refused, "; the user needs the permission configure for"},
		{declaring(aQueue, "q"), missing, "; if another application declares it"},
		{newOperation(needsWriteAndRead, "bind %q to %q", "q", ownPrefix+"deliver"), missing, "; run `magne-actors topology apply`"},
		{declaring(aQueue, "q"), invalid, "; correct the pool's queue_arguments"},
		{declaring(aQueue, "q"), conflict, "give the pool declare: existing"},
		{declaring(aQueue, "q"), priorities, "give the pool priorities: 5 "},
		{declaring(anExchange, "x"), conflict, "give the pool declare: passive"},
	} {
		if got := classify(c.what, &c.reply).Error(); !strings.Contains(got, c.want) {
			t.Errorf("got %q, want it to contain %q", got, c.want)
		}
	}
}

func TestDeniedOnlyByTheBroker(t *testing.T) {
	for _, c := range []struct {
		reply amqp091.Error
		want  bool
	}{
		{amqp091.Error{Code: 403, Server: true, Reason: "ACCESS_REFUSED - Login was refused"}, true},
		{amqp091.Error{Code: 403, Server: false, Reason: "username or password not allowed"}, false},
		{amqp091.Error{Code: 530, Server: true, Reason: "NOT_ALLOWED - vhost x not found"}, true},
		{amqp091.Error{Code: 530, Server: true, Reason: "NOT_ALLOWED - vhost limits not found"}, true},
		{amqp091.Error{Code: 530, Server: true, Reason: "NOT_ALLOWED - access to vhost '/' refused for user 'guest': connection limit (1) is reached"}, false},
		{amqp091.Error{Code: 320, Server: true}, false},
	} {
		if got := isDenied(&c.reply); got != c.want {
			t.Errorf("%+v: got %v, want %v", c.reply, got, c.want)
		}
	}
}

// TestPriorityFor: what waits in a quorum queue with two priority levels waits in one of them.
func TestPriorityFor(t *testing.T) {
	for _, c := range []struct {
		version, exchange string
		priority, want    uint8
	}{
		{"3.13.7", "magne.v1.delay.0", 9, 9},
		{"4.0.1", "magne.v1.delay.0", 9, 4},
		{"4.2.9", "magne.v1.delay.6", 3, 3},
		{"4.2.9", "", 9, 9},
		{"4.3.0", "magne.v1.delay.0", 9, 9},
	} {
		if got := priorityFor(c.exchange, c.priority, amqp091.Table{"product": rabbitMQ, "version": c.version}); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

// The names in a refusal may contain any text.
func TestRefusalMatches(t *testing.T) {
	for reason, want := range map[string]bool{
		"NOT_FOUND - no exchange 'x' in vhost '/'":                                                    true,
		"NOT_FOUND - no exchange 'xx' in vhost '/'":                                                   false,
		"NOT_FOUND - no exchange 'y' in vhost 'exchange 'x' in vhost '/''":                            false,
		"ACCESS_REFUSED - write access to exchange 'x' in vhost '/' refused for user 'u'":             true,
		"ACCESS_REFUSED - access to topic 'key' in exchange 'x' in vhost '/' refused for user 'u'":    true,
		"ACCESS_REFUSED - access to topic 'others' in exchange 'x' in vhost '/' refused for user 'u'": false,
	} {
		if got := refusalMatches(reason, "x", "key"); got != want {
			t.Errorf("%s: got %v", reason, got)
		}
	}
}

// TestUnanswered: only a deadline is a reason to suspect the queue.
func TestUnanswered(t *testing.T) {
	late, cancel := context.WithDeadline(t.Context(), time.Unix(0, 0))
	defer cancel()
	if err := unanswered(late, "consume", "q"); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "quorum_status q") {
		t.Errorf(`got %v, want context.DeadlineExceeded with "quorum_status q"`, err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := unanswered(ended, "consume", "q"); !errors.Is(err, context.Canceled) || strings.Contains(err.Error(), "quorum") {
		t.Errorf(`got %v, want context.Canceled without the word "quorum"`, err)
	}
}

func TestOnlyTheDefaultLoginIsNotRedacted(t *testing.T) {
	for name, want := range map[string]string{"guest": "user 'guest'", "shop": "user '[secret]'"} {
		login := []amqp091.Authentication{&amqp091.PlainAuth{Username: name, Password: name}}
		if got := withoutSecrets(errors.New("user '"+name+"'"), login).Error(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
