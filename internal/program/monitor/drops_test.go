package monitor

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
)

func TestCommandsWaitForAnInstancesReadingAndInstancesYield(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const queue = amqp.DeadExchange + ".work"
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		b, err := embedded.Open(embedded.Options{})
		check(err)
		defer b.Close()
		dialer := amqp.Local(b.Dial)
		reader, err := dialer.Dial(t.Context())
		check(err)
		_, err = reader.Consume(t.Context(), broker.Source{Queue: broker.Queue{Name: queue, Durable: true}, Credit: 1})
		check(err)
		read := (&Monitor{log: slog.New(slog.DiscardHandler)}).deathsIn(t.Context(), dialer)
		if _, err := read(queue); err == nil || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the instance to leave the queue to its reader", err)
		}

		time.AfterFunc(readDeadTimeout, func() { _ = reader.Close(t.Context()) })
		command, err := dialer.Admin(t.Context())
		check(err)
		defer command.Close(t.Context())
		taking, err := command.Take(t.Context(), queue)
		check(err)
		if taking.Shared {
			t.Error("the command has not waited for the reader")
		}
		check(taking.Close())
		_, err = read(queue)
		check(err)
	})
}
