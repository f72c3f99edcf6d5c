package faults

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// load publishes numbered messages at a steady rate and records their confirms. It connects directly
// to the broker, so network faults do not affect it.
type load struct {
	ledger *ledger
	url    string
	queue  string
	pace   *time.Ticker // shared by all publishers; each tick allows one message

	cancel context.CancelFunc
	wg     sync.WaitGroup
}

const (
	// The number of concurrent publishers. Each waits for a confirm before its next publish.
	publishers, soakPublishers = 8, 32
	// confirmTimeout is how long a publisher waits for a confirm before it records the outcome as
	// unknown.
	confirmTimeout = 5 * time.Second
	redial         = 50 * time.Millisecond
)

// newLoad starts publishers that together send up to perSecond messages per second, until stop is
// called.
func newLoad(ctx context.Context, ledger *ledger, url, queue string, perSecond, publishers int) *load {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	l := &load{ledger: ledger, url: url, queue: queue, cancel: cancel, pace: time.NewTicker(time.Second / time.Duration(perSecond))}
	for range publishers {
		// Goroutines: the publishers; stop waits for them.
		l.wg.Go(func() {
			for ctx.Err() == nil {
				l.publish(ctx)
				pause(ctx, redial)
			}
		})
	}
	return l
}

// stop stops publishing and waits for the outstanding confirms.
func (l *load) stop() {
	l.cancel()
	l.wg.Wait()
	l.pace.Stop()
}

// pause sleeps for d. It returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// publish opens one connection and publishes on it until it fails or ctx ends.
func (l *load) publish(ctx context.Context) {
	conn, raw, err := dialRaw(l.url)
	if err != nil {
		return
	}
	defer raw.Close() // close the socket directly: conn.Close could hang on a frozen broker
	ch, err := conn.Channel()
	if err != nil || ch.Confirm(false) != nil {
		return
	}
	returns := ch.NotifyReturn(make(chan amqp091.Return, 1))
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.pace.C:
		}
		n := l.ledger.publish()
		o := publishOne(ctx, ch, returns, l.queue, n)
		l.ledger.recordOutcome(n, o)
		if o == unknown {
			return
		}
	}
}

// publishOne publishes message n and waits for the broker's response.
func publishOne(ctx context.Context, ch *amqp091.Channel, returns <-chan amqp091.Return, queue string, n int) outcome {
	// Keep waiting for the confirm even when the load is being stopped.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), confirmTimeout)
	defer cancel()
	confirm, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", queue, true, false, amqp091.Publishing{
		ContentType: "application/json", DeliveryMode: amqp091.Persistent,
		MessageId: fmt.Sprintf("fault-%d", n),
		Body:      fmt.Appendf(nil, `{"task":"hook","args":[%d]}`, n),
	})
	if err != nil {
		return unknown
	}
	ok, err := confirm.WaitContext(ctx)
	select {
	case <-returns: // an unroutable message is returned before it is confirmed
		return refused
	default:
	}
	switch {
	case err != nil:
		return unknown
	case ok:
		return confirmed
	default:
		// Not necessarily a rejection: amqp091-go also reports a nack when the connection is lost.
		return unknown
	}
}

// dialRaw connects to the broker and also returns the socket, so that the caller can close it when
// the AMQP close would hang.
func dialRaw(url string) (*amqp091.Connection, net.Conn, error) {
	var raw net.Conn
	conn, err := amqp091.DialConfig(url, amqp091.Config{
		Heartbeat: 2 * time.Second,
		Dial: func(network, addr string) (net.Conn, error) {
			c, err := net.DialTimeout(network, addr, 2*time.Second)
			if err != nil {
				return nil, err
			}
			// This deadline covers only the handshake; amqp091-go sets its own afterwards.
			if err := c.SetDeadline(time.Now().Add(3 * time.Second)); err != nil {
				return nil, err
			}
			raw = timeoutConn{c}
			return raw, nil
		},
	})
	if err != nil {
		if raw != nil {
			_ = raw.Close()
		}
		return nil, nil, fmt.Errorf("faults: publisher: %w", err)
	}
	return conn, raw, nil
}

// timeoutConn is a connection whose writes time out after confirmTimeout.
type timeoutConn struct{ net.Conn }

func (d timeoutConn) Write(b []byte) (int, error) {
	if err := d.SetWriteDeadline(time.Now().Add(confirmTimeout)); err != nil {
		return 0, err
	}
	return d.Conn.Write(b)
}
