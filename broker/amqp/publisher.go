package amqp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/brokerlimit"
	"github.com/magne-actors/magne-actors/internal/chans"
)

// publisher manages a session's connection for publishing. The first Publish opens the connection,
// and the first Publish after a disconnect reopens it. Each makes one attempt. At the broker's limit on
// connections it publishes on the connection for consuming, until it gets one of its own.
type publisher struct {
	s        *session
	dialLock chan struct{} // capacity 1; a lock that is held while dialling

	// copies counts the unconfirmed publications that are republished messages. close does not wait
	// for them, because the consumer has already waited for as long as was useful.
	copies atomic.Int64

	mu         sync.Mutex
	connection *publishConn // nil until the first Publish
	dead       bool         // closed; no new connection is opened
	sharedAt   time.Time    // when the limit last made it use the connection for consuming; zero if it has its own
}

// sharedFor is how long a publisher uses the connection for consuming before it dials again.
const sharedFor = time.Minute

func newPublisher(s *session) *publisher {
	return &publisher{s: s, dialLock: make(chan struct{}, 1)}
}

func (p *publisher) publish(ctx context.Context, m *broker.Publication, done func(error)) error {
	out, err := toPublishing(m)
	if err != nil {
		return fmt.Errorf("%w: %w", broker.ErrInvalid, err)
	}
	l, err := p.open(ctx)
	if err != nil {
		return err
	}
	return l.publish(ctx, m, out, done)
}

// OpenPublisher opens the connection for publishing ahead of the first Publish, so that other
// connections cannot take its place under RabbitMQ's limit. After an error, Publish tries again.
func (s *session) OpenPublisher(ctx context.Context) error {
	if !s.connection.isRabbitMQ() {
		return nil
	}
	_, err := s.pub.open(ctx)
	return err
}

// current returns the open connection, or nil if there is none. stale is true if it is time to replace
// the connection with one of the publisher's own.
func (p *publisher) current() (l *publishConn, stale bool, err error) {
	p.mu.Lock()
	l = p.connection
	dead := p.dead
	sharedAt := p.sharedAt
	p.mu.Unlock()
	if dead {
		return nil, false, cmp.Or(p.s.usable(), broker.ErrClosed)
	}
	if l == nil || l.isDone() {
		return nil, false, nil
	}
	return l, !sharedAt.IsZero() && time.Since(sharedAt) >= sharedFor, nil
}

func (p *publisher) open(ctx context.Context) (*publishConn, error) {
	if l, stale, err := p.current(); l != nil && !stale || err != nil {
		return l, err
	}
	select {
	case p.dialLock <- struct{}{}:
		defer func() { <-p.dialLock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	old, stale, err := p.current()
	if old != nil && !stale || err != nil {
		return old, err // another goroutine has opened it in the meantime
	}
	if p.s.d.OneConnection {
		return p.use(p.share(), time.Time{})
	}
	conn, err := p.s.d.connect(ctx, "publish")
	switch {
	case err == nil:
		return p.use(conn, time.Time{})
	case old != nil:
		p.mu.Lock()
		defer p.mu.Unlock()
		p.sharedAt = time.Now()
		return old, nil
	case brokerlimit.Connections(err):
		p.s.d.Logger.Warn("the broker allows no second connection, so messages are published on the connection for consuming", "err", err,
			"effect", "a broker alarm also stops the consumers", "do", "raise the broker's limit on connections")
		return p.use(p.share(), time.Now())
	}
	return nil, fmt.Errorf("connect to %s: %w", p.s.d.where(), err)
}

// share returns the connection for consuming, prepared for publishing.
func (p *publisher) share() *connection {
	l := p.s.connection
	// Each listener for connection.blocked needs its own Go channel. Registering it now is early
	// enough, because the broker blocks a connection only after it has published.
	return &connection{Connection: l.Connection, socket: l.socket, blocks: l.NotifyBlocked(make(chan amqp091.Blocking, 16))}
}

// use makes conn the connection for publishing.
func (p *publisher) use(conn *connection, sharedAt time.Time) (*publishConn, error) {
	l := newPublishConn(p.s, conn)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dead {
		conn.socket.abort()
		return nil, broker.ErrClosed
	}
	p.connection = l
	p.sharedAt = sharedAt
	// Goroutines: watchBlocked and the confirm channels. They are counted in the session's WaitGroup
	// and exit when the connection closes.
	p.s.wg.Go(l.watchBlocked)
	return l, nil
}

// terminate closes the socket. Unconfirmed publications fail with ErrUnknown.
func (p *publisher) terminate() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dead = true
	if p.connection != nil {
		p.connection.socket.abort()
	}
}

// close waits for the outstanding confirms and closes the connection.
func (p *publisher) close(ctx context.Context) error {
	p.mu.Lock()
	p.dead = true
	l := p.connection
	p.mu.Unlock()
	if l == nil {
		return nil
	}
	err := l.drain(ctx, int(p.copies.Load()))
	if l.socket != p.s.connection.socket { // consumers still need a shared connection to settle
		l.close(ctx)
	}
	return err
}

// publishConn is a connection for publishing, with one channel per exchange. If an exchange is
// missing or forbidden, the broker closes the channel, and all unconfirmed publications on it fail.
// Separate channels limit that to one exchange.
type publishConn struct {
	*connection
	s     *session
	slots chan struct{} // semaphore with one slot per unconfirmed publication
	done  chan struct{} // closed when the connection has ended

	// sizeLimit is the broker's maximum body size in bytes, or 0 until the broker has refused a body.
	// An oversized message closes the channel and fails all unconfirmed publications on it, so later
	// ones are refused without sending them.
	sizeLimit atomic.Int64

	mu       sync.Mutex
	channels map[string]*confirmChannel // open channels, by exchange
	blocked  chan struct{}              // non-nil while the broker blocks publishers; closed when it unblocks
}

// maxConfirmChannels is the number of exchanges that get their own channel. Further exchanges share
// one.
const maxConfirmChannels = 64

// sharedChannel is the map key of the shared channel. It is not a valid exchange name.
const sharedChannel = "\x00"

func newPublishConn(s *session, conn *connection) *publishConn {
	return &publishConn{
		connection: conn, s: s, slots: make(chan struct{}, s.d.PublishWindow), done: make(chan struct{}), channels: map[string]*confirmChannel{},
	}
}

func (l *publishConn) isDone() bool { return chans.IsClosed(l.done) }

var errPublishConnLost = errors.New("the connection for publishing was lost")

// publish sends m to the broker. If it returns an error, m was not sent.
func (l *publishConn) publish(ctx context.Context, m *broker.Publication, out amqp091.Publishing, done func(error)) error {
	if most := int(l.sizeLimit.Load()); most > 0 && len(m.Body) > most {
		return tooLarge(len(m.Body), most)
	}
	if err := fitsFrame(&m.Properties, l.Config.FrameSize); err != nil {
		return err
	}
	setPriority(&out, priorityFor(m.Exchange, out.Priority, l.Properties))
	select {
	case l.slots <- struct{}{}:
	case <-l.done:
		return errPublishConnLost
	case <-ctx.Done():
		return fmt.Errorf("confirm window is full: %w", ctx.Err())
	}
	err := l.awaitUnblocked(ctx)
	if err == nil {
		err = l.socket.awaitRoom(ctx)
	}
	if len(m.Body) > largeBody {
		defer l.socket.limitBuffer()()
	}
	if err == nil {
		err = l.send(ctx, m, out, done)
	}
	if err != nil {
		<-l.slots
	}
	return err
}

// send publishes m on the channel for its exchange. If that channel has closed, it retries on a new
// one.
func (l *publishConn) send(ctx context.Context, m *broker.Publication, out amqp091.Publishing, done func(error)) error {
	for {
		o, err := l.channelFor(m.Exchange)
		if err != nil {
			return err
		}
		select {
		case <-o.opened:
		case <-l.done:
			return errPublishConnLost
		case <-ctx.Done():
			return fmt.Errorf("waiting for the broker to open a channel: %w", ctx.Err())
		}
		err = o.send(m, out, done)
		if !errors.Is(err, errChannelEnded) || l.isDone() {
			return err
		}
	}
}

// channelFor returns the channel for an exchange. The channel may still be opening.
func (l *publishConn) channelFor(exchange string) (*confirmChannel, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isDone() {
		return nil, errPublishConnLost
	}
	o := l.channels[exchange]
	if o == nil && len(l.channels) >= maxConfirmChannels {
		exchange = sharedChannel
		o = l.channels[exchange]
	}
	if o == nil {
		o = newConfirmChannel(l, exchange)
		l.channels[exchange] = o
		l.s.wg.Go(o.run) // safe, because watchBlocked keeps the WaitGroup above zero until l is done
	}
	return o, nil
}

// forget removes o, so that the next publication to its exchange opens a new channel.
func (l *publishConn) forget(o *confirmChannel) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.channels[o.exchange] == o {
		delete(l.channels, o.exchange)
	}
}

// abandon closes an unresponsive channel in the background. If the broker does not reply to that
// either, the goroutine exits when the connection closes.
func (l *publishConn) abandon(ch *amqp091.Channel) {
	l.s.wg.Go(func() { _ = ch.Close() })
}

// awaitUnblocked waits while the broker blocks the connection. Writing during that time would fill
// the socket's buffer and stop the heartbeats.
func (l *publishConn) awaitUnblocked(ctx context.Context) error {
	for {
		l.mu.Lock()
		blocked := l.blocked
		l.mu.Unlock()
		if blocked == nil {
			return nil
		}
		select {
		case <-blocked:
		case <-l.done:
			return errPublishConnLost
		case <-ctx.Done():
			return fmt.Errorf("the broker blocks publishers (memory or disk alarm): %w", ctx.Err())
		}
	}
}

func (l *publishConn) isBlocked() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.blocked != nil
}

// watchBlocked handles connection.blocked and connection.unblocked until the connection ends.
func (l *publishConn) watchBlocked() {
	defer l.end()
	for b := range l.blocks {
		l.noteBlocking(b)
		l.mu.Lock()
		switch {
		case b.Active && l.blocked == nil:
			l.blocked = make(chan struct{})
		case !b.Active && l.blocked != nil:
			close(l.blocked)
			l.blocked = nil
		}
		l.mu.Unlock()
	}
}

// end marks the connection as ended. It runs before the confirm channels have finished.
func (l *publishConn) end() {
	l.mu.Lock()
	close(l.done)
	l.mu.Unlock()
	l.socket.abort()
}

// drain waits until at most except publications are unconfirmed, by acquiring all other slots.
func (l *publishConn) drain(ctx context.Context, except int) error {
	for range cap(l.slots) - except {
		select {
		case l.slots <- struct{}{}:
		case <-l.done:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("amqp: waiting for confirms: %w", ctx.Err())
		}
	}
	return nil
}
