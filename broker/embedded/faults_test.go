package embedded_test

import (
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// TestBlockPublishers checks that a connection that publishes is notified and no longer read, that
// other connections keep working, and that unblocking restores everything.
func TestBlockPublishers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &embedded.Faults{}
		b := open(t, embedded.Options{Faults: f})
		publisher, other := rawDial(t, b), rawChannel(t, b)
		publisher.open(2 * time.Second)
		publisher.channel(1)
		unblock := f.BlockPublishers("low on disk")
		other.send(1, &wire.QueueDeclare{Queue: "q"})
		other.want(1, &wire.QueueDeclareOk{Queue: "q"})
		publisher.send(1, &wire.QueueDeclare{Queue: "q", Passive: true}) // has not published yet
		publisher.want(1, &wire.QueueDeclareOk{Queue: "q"})

		publisher.publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "m")
		publisher.want(0, &wire.ConnectionBlocked{Reason: "low on disk"})
		publisher.send(1, &wire.QueueDeclare{Queue: "q", Passive: true})
		time.Sleep(time.Minute) // many heartbeats
		synctest.Wait()
		if s := b.Status(); s.Blocked != "low on disk" || s.Published != 0 || s.Connections[0].State != "blocked" {
			t.Errorf("status %+v", s)
		}
		unblock()
		publisher.want(0, &wire.ConnectionUnblocked{})
		publisher.want(1, &wire.QueueDeclareOk{Queue: "q", MessageCount: 1})
		if s := b.Status(); s.Blocked != "" || s.Connections[0].State != "running" {
			t.Errorf("status %+v", s)
		}
		unblock() // a second call has no effect
	})
}

// TestBlockedClose: a blocked connection is closed like others.
func TestBlockedClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &embedded.Faults{}
		f.BlockPublishers("before Open")
		b := open(t, embedded.Options{Faults: f})
		r := rawChannel(t, b)
		r.publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{}, "m")
		r.want(0, &wire.ConnectionBlocked{Reason: "before Open"})
		closed := make(chan error)
		go func() { closed <- b.Close() }()
		r.want(0, connectionClose(320, shutdown, nil))
		r.send(0, &wire.ConnectionCloseOk{})
		r.wantEOF()
		r.nc.Close()
		if err := <-closed; err != nil {
			t.Error(err)
		}
	})
}

// TestBlockedClientDies checks that a client's exclusive queue and deliveries are released if it dies
// while blocked, although its socket is not being read and it has no heartbeats. The memory of that
// queue is what blocks the other publishers.
func TestBlockedClientDies(t *testing.T) {
	b := open(t, embedded.Options{Limits: embedded.Limits{TransientBytes: 10_000}})
	address := listen(t, b)
	other := rawChannel(t, b)
	other.send(1, &wire.QueueDeclare{Queue: "jobs"})
	other.want(1, &wire.QueueDeclareOk{Queue: "jobs"})
	other.publish(1, &wire.BasicPublish{RoutingKey: "jobs"}, wire.Properties{}, "job")
	overTCP := func() (net.Conn, error) { return net.Dial("tcp", address) }
	for _, dial := range []func() (net.Conn, error){overTCP, func() (net.Conn, error) { return b.Dial(t.Context()) }} {
		nc, err := dial()
		if err != nil {
			t.Fatal(err)
		}
		r := newRaw(t, nc)
		r.open(0)
		r.channel(1)
		r.send(1, &wire.QueueDeclare{Queue: "mine", Exclusive: true}, &wire.BasicConsume{Queue: "jobs", ConsumerTag: "c"})
		r.want(1, &wire.QueueDeclareOk{Queue: "mine"}, &wire.BasicConsumeOk{ConsumerTag: "c"})
		r.recv() // basic.deliver
		r.content()
		for range 4 { // what comes after the third stays in the socket
			r.publish(1, &wire.BasicPublish{RoutingKey: "mine"}, wire.Properties{}, strings.Repeat("a", 5000))
		}
		r.want(0, &wire.ConnectionBlocked{Reason: "low on memory"})
		if reason, since := b.Blocked(); reason != "low on memory" || since.IsZero() {
			t.Errorf("blocked: %q since %v", reason, since)
		}
		nc.Close()
		settled(t, func() bool {
			s := b.Status()
			return s.Blocked == "" && len(s.Connections) == 1 && s.Ready == 1 && s.Unacked == 0
		})
	}
}

func TestDelayConfirms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &embedded.Faults{}
		r := rawChannel(t, open(t, embedded.Options{Faults: f}))
		r.send(1, &wire.ConfirmSelect{}, &wire.ConfirmSelect{NoWait: true})
		r.want(1, &wire.ConfirmSelectOk{})
		start := time.Now()
		f.DelayConfirms(time.Hour)
		r.publish(1, &wire.BasicPublish{RoutingKey: "nowhere", Mandatory: true}, wire.Properties{}, "")
		r.want(1, &wire.BasicReturn{ReplyCode: 312, ReplyText: "NO_ROUTE", RoutingKey: "nowhere"}) // arrives immediately
		r.content()
		synctest.Wait() // the confirm's delay starts after the return is written
		f.DelayConfirms(0)
		r.publish(1, &wire.BasicPublish{RoutingKey: "nowhere"}, wire.Properties{}, "")
		r.want(1, &wire.BasicAck{DeliveryTag: 2})
		if d := time.Since(start); d != 0 {
			t.Errorf("the second after %v", d)
		}
		r.want(1, &wire.BasicAck{DeliveryTag: 1})
		if d := time.Since(start); d != time.Hour {
			t.Errorf("the first after %v", d)
		}
	})
}

// TestCancelConsumers checks that a client that supports cancel notifications gets one, and that its
// channel stays open.
func TestCancelConsumers(t *testing.T) {
	f := &embedded.Faults{}
	b := open(t, embedded.Options{Faults: f})
	r := rawChannel(t, b)
	r.send(1, &wire.QueueDeclare{Queue: "q"}, &wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
	r.want(1, &wire.QueueDeclareOk{Queue: "q"}, &wire.BasicConsumeOk{ConsumerTag: "c"})
	if n := f.CancelConsumers("q"); n != 1 {
		t.Errorf("cancelled %d", n)
	}
	r.want(1, &wire.BasicCancel{ConsumerTag: "c", NoWait: true})
	r.send(1, &wire.BasicCancelOk{ConsumerTag: "c"}, &wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
	r.want(1, &wire.BasicConsumeOk{ConsumerTag: "c"})
	r.send(1, &wire.QueueDelete{Queue: "q"})
	r.want(1, &wire.BasicCancel{ConsumerTag: "c", NoWait: true}, &wire.QueueDeleteOk{})
}

// TestNoCancelNotify checks that a client without that capability gets no basic.cancel.
func TestNoCancelNotify(t *testing.T) {
	r := rawDial(t, open(t, embedded.Options{}))
	r.write([]byte(wire.ProtocolHeader))
	r.recv()
	r.send(0, &wire.ConnectionStartOk{Mechanism: "PLAIN", Response: "\x00guest\x00guest"})
	r.recv()
	r.send(0, &wire.ConnectionTuneOk{ChannelMax: 1, FrameMax: 4096}, &wire.ConnectionOpen{VirtualHost: "/"})
	r.want(0, &wire.ConnectionOpenOk{})
	r.channel(1)
	r.send(1, &wire.QueueDeclare{Queue: "q"}, &wire.BasicConsume{Queue: "q", ConsumerTag: "c", NoWait: true}, &wire.QueueDelete{Queue: "q"})
	r.want(1, &wire.QueueDeclareOk{Queue: "q"}, &wire.QueueDeleteOk{})
}

func TestCloseChannels(t *testing.T) {
	f := &embedded.Faults{}
	r := rawChannel(t, open(t, embedded.Options{Faults: f}))
	if n := f.CloseChannels(406, "by a test"); n != 1 {
		t.Errorf("closed %d", n)
	}
	r.want(1, channelClose(406, "PRECONDITION_FAILED - by a test", nil))
	r.send(1, &wire.ChannelClose{}) // crosses the broker's channel.close
	r.want(1, &wire.ChannelCloseOk{})
	r.send(1, &wire.ChannelCloseOk{})
	r.channel(1)
	if n := f.CloseChannels(541, "by a test"); n != 1 {
		t.Errorf("closed %d", n)
	}
	r.want(0, connectionClose(541, "INTERNAL_ERROR - by a test", nil))
}

func TestDropConnections(t *testing.T) {
	f := &embedded.Faults{}
	b := open(t, embedded.Options{Faults: f})
	r := rawChannel(t, b)
	if n := f.DropConnections(); n != 1 {
		t.Errorf("dropped %d", n)
	}
	r.wantEOF()
	r = rawChannel(t, b)
	if n := f.CloseConnections("by a test", func(c embedded.ConnectionStatus) bool { return c.User == "guest" }); n != 1 {
		t.Errorf("closed %d", n)
	}
	r.want(0, connectionClose(320, "CONNECTION_FORCED - by a test", nil))
}

// TestIdleFaults checks that Faults does nothing while no broker is open.
func TestIdleFaults(t *testing.T) {
	f := &embedded.Faults{}
	all := func(embedded.ConnectionStatus) bool { return true }
	if n := f.DropConnections() + f.CancelConsumers("q") + f.CloseChannels(406, "") + f.CloseConnections("", all); n != 0 {
		t.Errorf("did %d things", n)
	}
	f.BlockPublishers("")()
}
