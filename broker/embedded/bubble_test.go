package embedded_test

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker/embedded"
)

// TestBubble is the example in docs/reference/embedded.md: the broker of an amqp091-go client is low on memory
// for one simulated hour.
func TestBubble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var faults embedded.Faults
		b, err := embedded.Open(embedded.Options{Faults: &faults}) // in memory
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		conn, err := amqp.DialConfig("amqp://guest:guest@embedded/", amqp.Config{
			Dial: func(string, string) (net.Conn, error) { return b.Dial(t.Context()) },
		})
		if err != nil {
			t.Fatal(err)
		}
		lost := conn.NotifyClose(make(chan *amqp.Error, 1))
		blocked := conn.NotifyBlocked(make(chan amqp.Blocking, 1))

		unblock := faults.BlockPublishers("low on memory")
		ch, err := conn.Channel()
		if err != nil {
			t.Fatal(err)
		}
		if err := ch.Publish("", "q", false, false, amqp.Publishing{}); err != nil {
			t.Fatal(err)
		}
		if r := <-blocked; !r.Active || r.Reason != "low on memory" {
			t.Errorf(`got %+v, want an active block with the reason "low on memory"`, r)
		}
		<-time.After(time.Hour) // by the clock of the bubble
		unblock()
		<-blocked
		faults.DropConnections()
		if err := <-lost; err == nil {
			t.Error("the program does not notice that its connection is lost")
		}
	})
}
