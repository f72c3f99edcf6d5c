package amqp

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

const (
	maxLanes    = 128
	usualSpan   = 1000  // of a Dialer that has no ChannelSpan
	maxPrefetch = 65535 // of one channel: 16 bits
	// laneShift splits a Delivery.Tag: the lane above, AMQP's delivery tag below.
	laneShift = 56
	// Bounds of the wait between the last ack and the end of its channel.
	minGrace, maxGrace = 200 * time.Millisecond, 2 * time.Second
)

// consumer is one subscription, spread over lanes.
type consumer struct {
	s       *session
	queue   string
	name    string // the beginning of the lanes' tags
	lanes   []*lane
	out     chan *broker.Delivery // closed by the goroutine that waits for the pumps
	settler *settler
	pumps   sync.WaitGroup

	started chan struct{} // closed at the end of start: the lanes are all there
	drained chan struct{} // closed when the pumps have ended
	done    <-chan struct{}
	ctx     context.Context // ends when the consumer dies; done is its channel
	kill    context.CancelFunc

	mu        sync.Mutex
	err       error
	dead      bool
	cancelled chan struct{} // made by the first Cancel; closed with the broker's answer
	// Written before cancelled is closed.
	cancelErr  error
	cancelTook time.Duration

	last sync.RWMutex // held while lanes are cancelled or hand back; they are closed afterwards
	over bool         // under last: lanes are not cancelled any more, and hand nothing back
}

// lane is one AMQP channel of a consumer and its share of the prefetch.
type lane struct {
	conn     *link
	ch       *amqp091.Channel // nil until it is opened
	prefetch int
	index    uint64
	tag      string              // consumer tag
	closed   chan *amqp091.Error // capacity 1
	cancels  chan string         // capacity 1
	last     atomic.Uint64       // newest delivery tag
	ended    atomic.Bool         // the broker has closed the channel or cancelled the consumer

	// Of the settler's goroutine.
	acks   *ackPlanner
	broken bool // an ack failed: the channel is closed
	dirty  bool // in settler.dirty
}

var _ broker.Consumer = (*consumer)(nil)

// MaxChannels is how many channels a connection to RabbitMQ has, and so a session for all
// of its consumers.
const MaxChannels = 2047

// Channels is how many of them a consumer with that credit takes, with the default
// ChannelSpan.
func Channels(credit int) int { return len(spread(credit, usualSpan)) }

// spread divides a prefetch of credit deliveries among as few channels as the span
// allows, as evenly as possible.
func spread(credit, span int) []int {
	span = min(span, maxPrefetch)
	n := min((credit+span-1)/span, maxLanes)
	shares := make([]int, n)
	for i := range shares {
		shares[i] = credit / n
		if i < credit%n {
			shares[i]++
		}
	}
	return shares
}

func newConsumer(s *session, src broker.Source) *consumer {
	c := &consumer{
		s: s, queue: src.Queue.Name,
		name: fmt.Sprintf("%s-%d", s.d.ConnectionName, s.made.Add(1)),
		// There is room for the whole prefetch, so that the pumps never wait for the reader.
		out:     make(chan *broker.Delivery, src.Credit),
		started: make(chan struct{}),
		drained: make(chan struct{}),
	}
	c.ctx, c.kill = context.WithCancel(context.Background())
	c.done = c.ctx.Done()
	for i, prefetch := range spread(src.Credit, s.d.ChannelSpan) {
		c.lanes = append(c.lanes, &lane{
			conn: s.link, prefetch: prefetch, index: uint64(i),
			tag:  fmt.Sprintf("%s-%d", c.name, i),
			acks: newAckPlanner(prefetch),
		})
	}
	c.settler = newSettler(c.lanes, src.Settled)
	c.settler.republisher = newRepublisher(src.Republish)
	return c
}

// start opens all lanes and subscribes on them. After an error the caller
// abandons c.
func (c *consumer) start() error {
	defer close(c.started)
	if err := c.s.enlist(c); err != nil {
		return fmt.Errorf("amqp: consume %q: %w", c.queue, err)
	}
	// Goroutines: pumps, watchers and the settler of one consumer, counted in its session's
	// WaitGroup; end when it dies.
	c.s.wg.Go(func() { c.settler.run(c.done) })
	if c.settler.republisher != nil {
		c.s.wg.Go(c.runRepublisher)
	}
	c.pumps.Add(1) // until all lanes are there, out must not be closed
	defer c.pumps.Done()
	c.s.wg.Go(func() {
		c.pumps.Wait()
		close(c.out)
		close(c.drained)
	})
	err := c.each(c.lanes, (*lane).open)
	if err == nil {
		// One first: when the queue is missing, one refusal is enough.
		err = c.subscribe(c.lanes[0])
	}
	if err == nil {
		err = c.each(c.lanes[1:], c.subscribe)
	}
	if err != nil {
		return classify(fmt.Sprintf("consume %q", c.queue), err)
	}
	return nil
}

// each runs f for all lanes at once. f waits for answers of the broker, and one lane
// after the other these answers would come behind the deliveries of earlier lanes.
func (c *consumer) each(lanes []*lane, f func(*lane) error) error {
	errs := make([]error, len(lanes))
	var wg sync.WaitGroup
	for i, l := range lanes {
		wg.Go(func() { errs[i] = f(l) })
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return err // the errors of the other lanes say the same
		}
	}
	return nil
}

// open opens the lane's channel and tells the broker its prefetch.
func (l *lane) open() error {
	ch, err := l.conn.Channel()
	if err != nil {
		return err
	}
	l.ch = ch
	l.closed = ch.NotifyClose(make(chan *amqp091.Error, 1))
	l.cancels = ch.NotifyCancel(make(chan string, 1))
	return ch.Qos(l.prefetch, 0, false)
}

func (c *consumer) subscribe(l *lane) error {
	box := l.conn.in.expect(l.tag)
	ended, err := l.ch.Consume(c.queue, l.tag, false, false, false, false, nil)
	if err != nil {
		l.conn.in.forget(l.tag)
		return err
	}
	c.pumps.Go(func() { c.pump(l, box, ended) })
	c.s.wg.Go(func() { c.watch(l) })
	return nil
}

// watch waits for the end of one lane, and ends the others with it. A deleted
// queue shows as a cancel only: the channel stays open.
func (c *consumer) watch(l *lane) {
	select {
	case said := <-l.closed:
		c.resign(l)
		c.die(ended(c.queue, said))
	case _, ok := <-l.cancels:
		if ok {
			c.resign(l)
			c.die(fmt.Errorf("amqp: consume %q: %w: the queue was deleted, or its node is down, or a delivery was not settled in time", c.queue, broker.ErrCancelled))
			return
		}
		// Closed with the channel; closed says why.
		if said := <-l.closed; said != nil {
			c.resign(l)
			c.die(ended(c.queue, said))
		}
	case <-c.done:
	}
}

// die ends the consumer; cause is nil when we end it. Only the first call counts.
// What is unsettled returns to the queue with the end of the channels, which is
// left to a goroutine: it needs the broker's answers.
func (c *consumer) die(cause error) {
	c.mu.Lock()
	if c.dead {
		c.mu.Unlock()
		return
	}
	c.dead, c.err = true, cause
	c.settler.stop()
	c.kill()
	c.s.wg.Go(c.closeLanes)
	c.mu.Unlock()
	c.s.forget(c)
}

// abandon ends a consumer that nobody has got yet.
func (c *consumer) abandon() { c.die(broker.ErrClosed) }

// closeLanes closes the channels; those of a dead connection are closed already. It
// waits until nobody sends on them any more: RabbitMQ closes the whole connection (504)
// when something follows a channel.close.
func (c *consumer) closeLanes() {
	<-c.started
	c.last.Lock()
	c.over = true
	c.last.Unlock()
	_ = c.each(c.lanes, func(l *lane) error {
		if l.ch == nil {
			return nil // never opened
		}
		<-c.settler.ended
		return l.ch.Close()
	})
}

// Tag implements [broker.Consumer].
func (c *consumer) Tag() string { return c.name }

// Deliveries implements [broker.Consumer].
func (c *consumer) Deliveries() <-chan *broker.Delivery { return c.out }

// Cancel implements [broker.Consumer].
func (c *consumer) Cancel(ctx context.Context) error {
	c.mu.Lock()
	if c.dead {
		c.mu.Unlock()
		return fmt.Errorf("amqp: cancel %q: %w", c.queue, broker.ErrStale)
	}
	if c.cancelled == nil {
		c.cancelled = make(chan struct{})
		c.s.wg.Go(func() {
			defer close(c.cancelled)
			start := time.Now()
			defer func() { c.cancelTook = time.Since(start) }()
			c.cancelErr = c.cancelLanes()
		})
	}
	c.mu.Unlock()
	select {
	case <-c.cancelled:
		if c.cancelErr != nil {
			return fmt.Errorf("amqp: cancel %q: %w", c.queue, c.cancelErr)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("amqp: cancel %q: %w", c.queue, ctx.Err())
	}
}

// Done implements [broker.Consumer].
func (c *consumer) Done() <-chan struct{} { return c.done }

// Err implements [broker.Consumer].
func (c *consumer) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Close implements [broker.Consumer].
func (c *consumer) Close(ctx context.Context) error {
	err := c.quiesce(ctx)
	c.die(nil)
	return err
}

// quiesce returns when the queue has the acks, so that the channels can be closed.
//
// To have written them is not enough. For a quorum queue, RabbitMQ's channel
// has at most 32 acks on the way to the queue, keeps later ones back until it
// hears of those, and drops what it keeps when it is closed: the deliveries come
// again. An ack has no answer to wait for. But basic.cancel goes through the
// queue's log behind the acks, so its answer comes when they have arrived; and
// those that were kept follow in about the same time.
func (c *consumer) quiesce(ctx context.Context) error {
	if !c.awaitStart(ctx) {
		return nil // the session is closed while the consumer starts: nobody has settled anything
	}
	err := c.settler.flush(ctx)
	if err == nil {
		err = c.Cancel(ctx)
	}
	if err == nil {
		err = c.flush(ctx) // what was settled meanwhile
	}
	if err == nil {
		err = c.grace(ctx)
	}
	if err == nil {
		err = c.within(ctx, func() error { return c.handBack(ctx) })
	}
	if err == nil || errors.Is(err, broker.ErrStale) || c.isDead() {
		return nil // it has died: there is nothing to lose any more
	}
	return fmt.Errorf("amqp: flush the settlements of %q: %w", c.queue, err)
}

// awaitStart reports whether start has returned. A consumer that republishes waits a moment for
// that, because the broker may already have sent it messages. A queue without a leader never answers.
func (c *consumer) awaitStart(ctx context.Context) bool {
	if c.settler.republisher != nil {
		select {
		case <-c.started:
		case <-ctx.Done():
		case <-time.After(maxGrace):
		}
	}
	return isClosed(c.started)
}

// within does what talks to the broker until ctx ends: a write knows no context, and resign
// may be doing the same.
func (c *consumer) within(ctx context.Context, do func() error) error {
	result := make(chan error, 1)
	c.mu.Lock()
	if c.dead { // then the session may be waiting for its last goroutine
		c.mu.Unlock()
		return broker.ErrStale
	}
	c.s.wg.Go(func() { result <- do() })
	c.mu.Unlock()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// grace gives the newest ack time to reach the queue: a few times what basic.cancel
// took, which goes the same way. It may have been long ago, and the broker is busier now:
// so is how long it takes to answer a request that changes nothing.
func (c *consumer) grace(ctx context.Context) error {
	last := c.settler.lastSent.Load()
	if last == nil {
		return nil
	}
	asked := time.Now()
	err := c.within(ctx, func() error {
		return c.each(c.lanes, func(l *lane) error { return l.ch.Qos(l.prefetch, 0, false) })
	})
	if err != nil {
		return err
	}
	enough := min(max(minGrace, 10*max(c.cancelTook, time.Since(asked))), maxGrace)
	t := time.NewTimer(time.Until(last.Add(enough)))
	defer t.Stop()
	select {
	case <-t.C:
	case <-c.done:
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

func (c *consumer) isDead() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dead
}
