package difftest

import (
	"errors"
	"net"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestDirectReplyTo: the answer goes to the channel that asked, and what is not possible is
// refused in the same words, in RabbitMQ and here.
func TestDirectReplyTo(t *testing.T) {
	t.Run("embedded", func(t *testing.T) {
		b, err := embedded.Open(embedded.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { b.Close() })
		testDirectReplyTo(t, "amqp://guest:guest@embedded/", func(string, string) (net.Conn, error) { return b.Dial(t.Context()) }, func() {
			if s := b.Status(); len(s.Queues) != 1 {
				t.Errorf("it is among the queues: %+v", s.Queues)
			}
		})
	})
	t.Run("rabbitmq", func(t *testing.T) { testDirectReplyTo(t, testenv.Node310(t).URL, nil, func() {}) })
}

func testDirectReplyTo(t *testing.T, url string, dial func(network, addr string) (net.Conn, error), meanwhile func()) {
	const name = "amq.rabbitmq.reply-to"
	connect := func() *amqp.Connection {
		conn, err := amqp.DialConfig(url, amqp.Config{Dial: dial, Heartbeat: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	channel := func(conn *amqp.Connection) *amqp.Channel {
		t.Helper()
		ch, err := conn.Channel()
		if err != nil {
			t.Fatal(err)
		}
		return ch
	}
	client, server := connect(), connect()
	ask, answer := channel(client), channel(server)
	work := testenv.Name(t)
	if _, err := answer.QueueDeclare(work, false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(ask.Qos(1, 0, true)) // the limit applies only to consumers that ack
	must(ask.Publish("", work, false, false, amqp.Publishing{Body: []byte("first")}))
	busy, err := ask.Consume(work, "busy", false, false, false, false, nil)
	must(err)
	<-busy
	answers, err := ask.Consume(name, "me", true, false, false, false, nil)
	must(err)
	must(ask.Cancel("busy", false))
	must(ask.Publish("", work, false, false, amqp.Publishing{ReplyTo: name, CorrelationId: "a", Body: []byte("2+2")}))
	requests, err := answer.Consume(work, "", true, false, false, false, nil)
	must(err)
	request := <-requests
	q, err := answer.QueueDeclarePassive(request.ReplyTo, false, false, false, false, nil)
	if err != nil || q.Consumers != 1 || q.Messages != 0 {
		t.Errorf("%q is %+v, %v", request.ReplyTo, q, err)
	}
	must(answer.Publish("", request.ReplyTo, false, false, amqp.Publishing{CorrelationId: request.CorrelationId, Body: []byte("4")}))
	if a := <-answers; string(a.Body) != "4" || a.CorrelationId != "a" || a.ConsumerTag != "me" || a.RoutingKey != request.ReplyTo {
		t.Errorf("answer %+v", a)
	}
	meanwhile()

	refused := func(conn *amqp.Connection, code int, text string, do func(*amqp.Channel) error) {
		t.Helper()
		ch := channel(conn)
		closed := ch.NotifyClose(make(chan *amqp.Error, 1))
		err := do(ch)
		if err == nil {
			err = <-closed
		}
		if e, ok := errors.AsType[*amqp.Error](err); !ok || e.Code != code || e.Reason != text {
			t.Errorf("got %v, want %d %s", err, code, text)
		}
	}
	consume := func(queue string, noAck bool) func(*amqp.Channel) error {
		return func(ch *amqp.Channel) error {
			_, err := ch.Consume(queue, "", noAck, false, false, false, nil)
			return err
		}
	}
	refused(client, 406, "PRECONDITION_FAILED - reply consumer cannot acknowledge", consume(name, false))
	refused(client, 406, "PRECONDITION_FAILED - reply consumer already set", func(ch *amqp.Channel) error {
		return errors.Join(consume(name, true)(ch), consume(name, true)(ch))
	})
	refused(client, 406, "PRECONDITION_FAILED - fast reply consumer does not exist", func(ch *amqp.Channel) error {
		return ch.Publish("", work, false, false, amqp.Publishing{ReplyTo: name})
	})
	missing := "NOT_FOUND - no queue '" + request.ReplyTo + "' in vhost '/'"
	refused(server, 404, missing, consume(request.ReplyTo, true)) // it is somebody else's
	must(ask.Cancel("me", false))
	refused(server, 404, missing, func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclarePassive(request.ReplyTo, false, false, false, false, nil)
		return err
	})
	must(answer.Publish("", request.ReplyTo, false, false, amqp.Publishing{})) // nobody waits any more
	if _, err := answer.QueueDeclarePassive(work, false, false, false, false, nil); err != nil {
		t.Errorf("an answer to nobody: %v", err)
	}
	if _, err := answer.QueueDelete(work, false, false, false); err != nil {
		t.Error(err)
	}
}
