package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// pendingConnections is how many connections may be in their handshake at the same time, in addition
// to the open ones. Beyond that, the oldest is closed.
const pendingConnections = 256

// Serve accepts connections from l until ctx ends, l fails or the broker is closed. It then closes l,
// and closes the connections that it accepted with 320 CONNECTION_FORCED. For TLS, pass a TLS
// listener.
//
// Serve returns nil if ctx ended, ErrClosed after Close, and otherwise the listener's error.
func (b *Broker) Serve(ctx context.Context, l net.Listener) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(b.ctx, cancel)() //nolint:contextcheck // Serve ends when either context does
	defer context.AfterFunc(ctx, func() { l.Close() })()

	var mine connGroup
	err := b.accept(l, &mine) //nolint:contextcheck // connections belong to the broker's context, not to ctx
	mine.end()
	switch {
	case b.ctx.Err() != nil:
		return ErrClosed
	case ctx.Err() != nil:
		return nil
	}
	return fmt.Errorf("embedded: accept: %w", err)
}

// accept accepts and starts connections until l returns a permanent error.
func (b *Broker) accept(l net.Listener, s *connGroup) error {
	for pause := time.Duration(0); ; {
		nc, err := l.Accept()
		if err != nil {
			if !isTemporary(err) {
				return err
			}
			// A temporary error, such as running out of file descriptors: retry with backoff.
			pause = min(max(2*pause, 5*time.Millisecond), time.Second)
			b.log.Warn("cannot accept a client connection; retrying", "err", err, "retry", pause)
			select {
			case <-time.After(pause):
				continue
			case <-b.ctx.Done():
				return err
			}
		}
		pause = 0
		if err := b.start(nc, s); err != nil {
			b.log.Warn("connection refused", "remote", remote(nc), "err", err)
			nc.Close()
		}
	}
}

func isTemporary(err error) bool {
	t, ok := errors.AsType[interface {
		error
		Temporary() bool
	}](err)
	return ok && t.Temporary() && !errors.Is(err, net.ErrClosed)
}

// connGroup holds the connections accepted by one call of Serve.
type connGroup struct {
	mu      sync.Mutex
	conns   map[*conn]struct{}
	running sync.WaitGroup
}

// end closes all connections in the group and waits until they have ended.
func (s *connGroup) end() {
	s.mu.Lock()
	stopDeliveries(maps.Keys(s.conns))
	for c := range s.conns {
		// Goroutines: one per connection, and a short one to close each connection. All are counted
		// in a WaitGroup that Serve or Close waits for.
		s.running.Go(func() { c.forceClose(failf(wire.CodeConnectionForced, shutdownText)) })
	}
	s.mu.Unlock()
	s.running.Wait()
}

// stopDeliveries is called before any of the connections is closed. Otherwise the messages that one of
// them returns would be delivered to the next, and a job could start once on each.
func stopDeliveries(conns iter.Seq[*conn]) {
	for c := range conns {
		c.stopping.Store(true)
	}
}

// Dial returns an in-process connection to the broker, for example for amqp091.Config.Dial. Like a
// socket, the connection is buffered and supports deadlines. It counts as a connection from this
// machine. Dial does not block. It returns ErrClosed after Close, or the error of ctx if that has
// ended.
func (b *Broker) Dial(ctx context.Context) (net.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	client, server := newPipe()
	if err := b.start(server, nil); err != nil { //nolint:contextcheck // ctx applies only to dialling
		return nil, err
	}
	return client, nil
}

// start registers nc and serves it in a new goroutine. s is nil for a connection from Dial.
func (b *Broker) start(nc net.Conn, s *connGroup) error {
	c := newConn(b, nc)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return ErrClosed
	}
	b.accepted++
	c.id = b.accepted
	if s != nil {
		if b.pending >= pendingConnections {
			b.evictOldestHandshake()
		}
		c.pending = true
		b.pending++
		s.add(c)
	}
	b.conns[c] = struct{}{}
	b.running.Go(func() {
		defer b.removeConn(c, s)
		c.run()
	})
	return nil
}

// evictOldestHandshake drops the connection that has been in its handshake the longest, so that idle
// sockets cannot lock out real clients. The caller must hold b.mu.
func (b *Broker) evictOldestHandshake() {
	var oldest *conn
	for c := range b.conns {
		if c.pending && (oldest == nil || c.id < oldest.id) {
			oldest = c
		}
	}
	oldest.pending = false
	b.pending--
	oldest.log.Warn("dropped a connection during its handshake: too many handshakes are in progress", "limit", pendingConnections)
	b.running.Go(func() { oldest.drop() })
}

func (s *connGroup) add(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns == nil {
		s.conns = map[*conn]struct{}{}
	}
	s.conns[c] = struct{}{}
	s.running.Add(1)
}

func (b *Broker) removeConn(c *conn, s *connGroup) {
	b.mu.Lock()
	delete(b.conns, c)
	if c.pending {
		b.pending--
	}
	b.mu.Unlock()
	if s != nil {
		s.mu.Lock()
		delete(s.conns, c)
		s.mu.Unlock()
		s.running.Done()
	}
}

// admit counts a connection as open after its handshake. It reports false if the connection limit has
// been reached.
func (b *Broker) admit(c *conn) (limit int, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	limit = b.o.Limits.Connections
	others := len(b.conns) - b.pending
	if !c.pending {
		others-- // c came from Dial and was never pending, so the count includes it
	}
	if others >= limit {
		return limit, false
	}
	if c.pending {
		c.pending = false
		b.pending--
	}
	return limit, true
}

// connections returns a snapshot of the current connections.
func (b *Broker) connections() []*conn {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := make([]*conn, 0, len(b.conns))
	for c := range b.conns {
		all = append(all, c)
	}
	return all
}

// Close shuts the broker down. It stops all deliveries, closes all connections with 320
// CONNECTION_FORCED, waits briefly for the clients to reply, and writes pending data to disk. Unacked
// deliveries return to their queues. Messages that are only in memory are discarded, with a warning.
// Further calls only wait for the first.
func (b *Broker) Close() (err error) {
	b.closing.Do(func() { err = b.close() })
	return err
}

func (b *Broker) close() error {
	b.mu.Lock()
	b.closed = true
	stopDeliveries(maps.Keys(b.conns)) // before cancel, which makes Serve close its connections
	b.mu.Unlock()
	b.o.Faults.detach()
	b.cancel()
	for _, c := range b.connections() {
		b.running.Go(func() { c.forceClose(failf(wire.CodeConnectionForced, shutdownText)) })
	}
	b.running.Wait()
	b.warnDiscarded()
	defer b.warnUnwritten() // afterwards, because Close tries to write them
	return b.engine.Close()
}

// enforceConsumerTimeout periodically closes the channels that have exceeded the consumer timeout. It
// runs until Close.
func (b *Broker) enforceConsumerTimeout() {
	if b.o.ConsumerTimeout < 0 {
		return
	}
	timeout := cmp.Or(b.o.ConsumerTimeout, engine.DefaultConsumerTimeout)
	ticker := time.NewTicker(min(max(timeout/10, 10*time.Millisecond), time.Minute))
	defer ticker.Stop()
	for {
		select {
		case <-b.ctx.Done():
			return
		case <-ticker.C:
			for _, c := range b.connections() {
				c.closeOverdueChannels()
			}
		}
	}
}
