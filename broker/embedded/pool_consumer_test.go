package embedded_test

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
)

// consumeAsPool queues messages of the given sizes, and consumes them with the runtime's client.
func consumeAsPool(t *testing.T, o embedded.Options, src broker.Source, sizes ...int) broker.Consumer {
	b := open(t, o)
	ch := channel(t, dial(t, b, amqp091.Config{}))
	if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	for _, size := range sizes {
		if err := ch.PublishWithContext(t.Context(), "", "q", false, false, amqp091.Publishing{Body: make([]byte, size)}); err != nil {
			t.Fatal(err)
		}
	}
	d := amqp.Dialer{URL: "amqp://guest:guest@embedded/", NetDial: func(ctx context.Context, _, _ string) (net.Conn, error) { return b.Dial(ctx) }}
	s, err := d.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close(context.Background()) })
	src.Queue = broker.Queue{Name: "q", Declare: broker.DeclarePassive}
	src.Credit = 10
	c, err := s.Consume(t.Context(), src)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestOversizedMessagesAreDeliveredOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := consumeAsPool(t, embedded.Options{}, broker.Source{MaxBody: 100}, 101, 100, 100, 101, 101, 1)
		for _, want := range []int{3, 1, 2} {
			<-time.After(time.Second)
			if got := len(c.Deliveries()); got != want {
				t.Fatalf("got %d deliveries, want %d", got, want)
			}
			oversized := <-c.Deliveries()
			for range want - 1 {
				<-c.Deliveries()
			}
			if err := c.Settle(oversized.Tag, broker.Ack); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestAConsumerCanBeExemptOnlyFromTheDefaultTimeout(t *testing.T) {
	for _, c := range []struct {
		timeout      time.Duration
		exempt, ends bool
	}{{0, true, false}, {0, false, true}, {time.Minute, true, true}} {
		synctest.Test(t, func(t *testing.T) {
			consumer := consumeAsPool(t, embedded.Options{ConsumerTimeout: c.timeout}, broker.Source{NoAckTimeout: c.exempt}, 1)
			<-time.After(40 * time.Minute)
			if err := consumer.Err(); (err != nil) != c.ends {
				t.Errorf("%+v: got %v", c, err)
			}
		})
	}
}

func TestAMissingDelayExchangeIsNoWarning(t *testing.T) {
	var log strings.Builder
	b := open(t, embedded.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	conn := dialTCP(t, listen(t, b))
	for _, exchange := range []string{"magne.v1.delay.2", "orders"} {
		ch := channel(t, conn)
		closed := ch.NotifyClose(make(chan *amqp091.Error, 1))
		if err := ch.PublishWithContext(t.Context(), exchange, "", false, false, amqp091.Publishing{}); err != nil {
			t.Fatal(err)
		}
		<-closed
	}
	_ = b.Close()
	if text := log.String(); strings.Contains(text, "delay") || !strings.Contains(text, "orders") {
		t.Errorf("want a warning only about orders:\n%s", text)
	}
}

func TestOnlyTheBrokersOwnDirectoryGetsAGitignore(t *testing.T) {
	for dir, want := range map[string]bool{t.TempDir(): false, filepath.Join(t.TempDir(), "new"): true} {
		open(t, embedded.Options{Dir: dir})
		if _, err := os.Stat(filepath.Join(dir, ".gitignore")); (err == nil) != want {
			t.Errorf("%s: got %v", dir, err)
		}
	}
}
