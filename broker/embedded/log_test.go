package embedded_test

import (
	"log/slog"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker/embedded"
)

// doctor and topology plan ask for each queue and exchange whether it exists.
func TestPassiveDeclarationsLogNoWarning(t *testing.T) {
	var l log
	b := open(t, embedded.Options{Logger: slog.New(slog.NewTextHandler(&l, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	conn, err := amqp.Dial("amqp://guest:guest@" + listen(t, b) + "/")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, request := range []func(*amqp.Channel) error{
		func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclarePassive("asked", true, false, false, false, nil)
			return err
		},
		func(ch *amqp.Channel) error {
			return ch.ExchangeDeclarePassive("asked", "direct", true, false, false, false, nil)
		},
		func(ch *amqp.Channel) error { return ch.QueueBind("needed", "", "amq.direct", false, nil) },
	} {
		ch, err := conn.Channel()
		if err != nil {
			t.Fatal(err)
		}
		if request(ch) == nil {
			t.Fatal("got no error, want NOT_FOUND")
		}
	}
	if got := l.String(); strings.Contains(got, "asked") || !strings.Contains(got, "needed") {
		t.Errorf("got the log\n%s\nwant a warning for the binding only", got)
	}
}

// A command asks four times a second for a lock that another one holds.
func TestWaitingForALockLogsNoWarning(t *testing.T) {
	var l log
	b := open(t, embedded.Options{Logger: slog.New(slog.NewTextHandler(&l, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	address := listen(t, b)
	declare := func(queue string) error {
		conn, err := amqp.Dial("amqp://guest:guest@" + address + "/")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		ch, err := conn.Channel()
		if err != nil {
			t.Fatal(err)
		}
		_, err = ch.QueueDeclare(queue, false, false, true, false, nil)
		return err
	}
	for _, queue := range []string{"magne.v1.lock.delay.all", "private"} {
		if err := declare(queue); err != nil {
			t.Fatal(err)
		}
		if declare(queue) == nil {
			t.Fatal("got no error, want RESOURCE_LOCKED")
		}
	}
	if got := l.String(); strings.Contains(got, "magne.v1.lock.") || !strings.Contains(got, "private") {
		t.Errorf("got the log\n%s\nwant a warning for the queue private only", got)
	}
}
