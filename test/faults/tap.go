package faults

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// tap is a TCP proxy between an instance and its broker. It decodes the traffic to record which
// deliveries arrived on which channel and how they were settled. It changes the traffic only when a
// fault asks it to.
type tap struct {
	upstream string
	address  string
	wg       sync.WaitGroup

	mu        sync.Mutex
	listener  net.Listener
	wire      Wire
	conns     map[*tapConn]struct{}
	consumers int // number of basic.consume frames so far
	recent    []arrival
	closed    bool

	corruptDown, corruptUp bool // whether to corrupt bytes sent to the instance, and to the broker
}

// arrival records one basic.deliver frame.
type arrival struct {
	at       time.Time
	consumer int // number of basic.consume frames before this delivery
}

// maxRecent is how many arrivals are kept. It is far more than can arrive between two calls of first.
const maxRecent = 1 << 14

// tapConn is one connection through the tap.
type tapConn struct {
	t        *tap
	down, up net.Conn // sockets to the instance and to the broker
	channels map[uint16]*tags
	garbled  bool
	orphan   bool // half-open: up is closed, but down stays open
}

// newTap starts a proxy to upstream on a free port. Call down to stop it.
func newTap(upstream string) (*tap, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("faults: tap: %w", err)
	}
	// The address stays the same across down and up, so the instance can reconnect.
	t := &tap{upstream: upstream, listener: l, address: l.Addr().String(), conns: map[*tapConn]struct{}{}}
	// Goroutines: the proxy's listener and two goroutines for each connection;
	// down waits for them.
	t.wg.Go(func() { t.accept(l) })
	return t, nil
}

func (t *tap) accept(l net.Listener) {
	for {
		down, err := l.Accept()
		if err != nil {
			return
		}
		t.wg.Go(func() { t.serve(down) })
	}
}

func (t *tap) serve(down net.Conn) {
	up, err := net.DialTimeout("tcp", t.upstream, 10*time.Second)
	if err != nil {
		refuse(down)
		return
	}
	c := &tapConn{t: t, down: down, up: up, channels: map[uint16]*tags{}}
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		_, _ = down.Close(), up.Close()
		return
	}
	t.conns[c] = struct{}{}
	t.mu.Unlock()

	var wg sync.WaitGroup
	wg.Go(func() { c.copy(up, down, &frames{skip: greeting, method: c.sent}) })
	wg.Go(func() { c.copy(down, up, &frames{method: c.received}) })
	wg.Wait()
	_ = down.Close()
	t.mu.Lock()
	delete(t.conns, c)
	t.mu.Unlock()
}

// refuse closes a connection with a TCP reset, like a port on which nothing listens.
func refuse(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = c.Close()
}

// copy forwards bytes in one direction and passes them to the frame decoder.
func (c *tapConn) copy(to, from net.Conn, f *frames) {
	defer c.end()
	buf := make([]byte, 64<<10)
	for {
		n, err := from.Read(buf)
		if n > 0 {
			c.t.maybeCorrupt(buf[:n], to == c.down)
			c.read(f, buf[:n])
			if _, err := to.Write(buf[:n]); err != nil && !c.isOrphan() {
				return
			}
		}
		if err != nil {
			if tcp, ok := to.(*net.TCPConn); ok && isReset(err) {
				_ = tcp.SetLinger(0)
			}
			return
		}
	}
}

// maybeCorrupt flips bits in the last byte of b if corruption is enabled for this direction. That
// byte is usually a frame's end marker.
func (t *tap) maybeCorrupt(b []byte, down bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if down && t.corruptDown || !down && t.corruptUp {
		b[len(b)-1] ^= 0x55
	}
}

// corrupt turns corruption on or off for bytes sent to the instance (down) and to the broker (up).
func (t *tap) corrupt(down, up bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.corruptDown = down
	t.corruptUp = up
}

func isReset(err error) bool {
	_, is := errors.AsType[*net.OpError](err)
	return is && !errors.Is(err, net.ErrClosed)
}

// end closes both sockets, except that a half-open connection keeps its socket to the instance.
func (c *tapConn) end() {
	_ = c.up.Close()
	if !c.isOrphan() {
		_ = c.down.Close()
	}
}

func (c *tapConn) isOrphan() bool {
	c.t.mu.Lock()
	defer c.t.mu.Unlock()
	return c.orphan
}

func (c *tapConn) read(f *frames, b []byte) {
	c.t.mu.Lock()
	defer c.t.mu.Unlock()
	if c.garbled {
		return
	}
	if f.write(b) != nil {
		c.garbled = true
		c.t.wire.Garbled++
	}
}

// channel returns the delivery tags of a channel. Reopening the channel resets them.
func (c *tapConn) channel(number uint16) *tags {
	if c.channels[number] == nil {
		c.channels[number] = newTags()
	}
	return c.channels[number]
}

// sent records a method that the instance sent. The caller holds the tap's lock.
func (c *tapConn) sent(channel uint16, m method) {
	switch {
	case m.is(20, 10): // channel.open
		c.channels[channel] = newTags()
	case m.is(60, 20): // basic.consume
		c.t.consumers++
	case m.is(60, 80), m.is(60, 120): // basic.ack, basic.nack
		if tag, multiple, ok := m.tag(); ok {
			c.channel(channel).settle(tag, multiple, &c.t.wire)
		}
	case m.is(60, 90): // basic.reject, which has no multiple flag
		if tag, _, ok := m.tag(); ok {
			c.channel(channel).settle(tag, false, &c.t.wire)
		}
	}
}

// received records a method that the broker sent. The caller holds the tap's lock.
func (c *tapConn) received(channel uint16, m method) {
	switch {
	case m.is(60, 60): // basic.deliver
		if tag, ok := m.deliveryTag(); ok {
			c.channel(channel).deliver(tag, &c.t.wire)
			c.t.arrived()
		}
	case m.is(60, 71): // basic.get-ok, with which an instance reads its dead-letter queue
		if tag, _, ok := m.tag(); ok {
			c.channel(channel).deliver(tag, &c.t.wire)
		}
	case m.is(20, 40) && m.reply() == 406: // channel.close
		c.t.wire.Refused++
	}
}

func (t *tap) arrived() {
	if len(t.recent) >= maxRecent {
		t.recent = append(t.recent[:0], t.recent[maxRecent/2:]...)
	}
	t.recent = append(t.recent, arrival{time.Now(), t.consumers})
}

// seen returns the delivery and settlement counts so far.
func (t *tap) seen() Wire {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.wire
}

// subscriptions returns the number of basic.consume frames so far.
func (t *tap) subscriptions() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.consumers
}

// first returns the time of the first delivery at or after at, among those that arrived once the
// subscription count exceeded after.
func (t *tap) first(at time.Time, after int) (time.Time, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.recent {
		if !a.at.Before(at) && a.consumer > after {
			return a.at, true
		}
	}
	return time.Time{}, false
}

// orphan makes every connection half-open: it closes the broker's side without notifying the
// instance, whose writes are then discarded.
func (t *tap) orphan() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c := range t.conns {
		c.orphan = true
		_ = c.up.Close()
	}
}

// up listens again, after down.
func (t *tap) up() error {
	l, err := net.Listen("tcp", t.address)
	if err != nil {
		return fmt.Errorf("faults: tap: %w", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.listener = l
	t.closed = false
	t.wg.Go(func() { t.accept(l) })
	return nil
}

// down closes the listener and all connections, and waits for their goroutines. New connections are
// refused until up is called.
func (t *tap) down() {
	t.mu.Lock()
	_ = t.listener.Close()
	t.closed = true
	for c := range t.conns {
		c.orphan = false
		_, _ = c.up.Close(), c.down.Close()
	}
	t.mu.Unlock()
	t.wg.Wait()
}
