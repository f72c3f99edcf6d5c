package fakebroker

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// ErrCut is the error reported by sessions and consumers that a test has killed.
var ErrCut = errors.New("cut by the test")

// Broker is the fake broker. Create one with New. All methods are safe for concurrent use.
type Broker struct {
	mu       sync.Mutex
	queues   map[string]*queue
	sessions map[*session]bool
	denied   error // if set, Dial fails with this error
	refuse   error // if set, every publish fails with this error
	blocked  block // the state that Blocked reports for every session
	wrong    []string
	settled  map[broker.Verdict]int
	consumed int // number of consumers created so far
	peak     int // highest number of unsettled deliveries held by one consumer
	delayed  int // number of messages whose delay has not yet passed
}

type block struct {
	reason string
	since  time.Time
}

type queue struct {
	name      string
	ready     list.List // elements are *message
	consumers []*consumer
	next      int
}

type message struct {
	pub     broker.Publication
	returns int
}

// properties returns the properties of a delivery from q. A quorum queue adds its count of returns.
func (m *message) properties(q *broker.Queue) broker.Properties {
	p := m.pub.Properties
	if m.returns > 0 && q.Args["x-queue-type"] == "quorum" {
		p.Headers = map[string]any{}
		maps.Copy(p.Headers, m.pub.Headers)
		p.Headers["x-delivery-count"] = int64(m.returns)
	}
	return p
}

// New returns an empty broker.
func New() *Broker {
	return &Broker{queues: map[string]*queue{}, sessions: map[*session]bool{}, settled: map[broker.Verdict]int{}}
}

// Put appends a message to a queue.
func (b *Broker) Put(queue string, p broker.Publication) { b.PutReturned(queue, p, false) }

// PutReturned is like Put. If returned is true, a consumer has returned the message once.
func (b *Broker) PutReturned(queue string, p broker.Publication, returned bool) {
	m := &message{pub: p}
	if returned {
		m.returns = 1
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	q := b.queue(queue)
	q.ready.PushBack(m)
	q.deliver(b)
}

// Ready returns copies of the messages waiting in a queue, without removing them.
func (b *Broker) Ready(queue string) []broker.Publication {
	b.mu.Lock()
	defer b.mu.Unlock()
	var ps []broker.Publication
	for e := b.queue(queue).ready.Front(); e != nil; e = e.Next() {
		ps = append(ps, e.Value.(*message).pub)
	}
	return ps
}

// Len returns the number of messages waiting in a queue.
func (b *Broker) Len(queue string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.queue(queue).ready.Len()
}

// Acked returns the number of acked deliveries.
func (b *Broker) Acked() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.settled[broker.Ack]
}

// Settled returns the number of deliveries that were settled with verdict v.
func (b *Broker) Settled(v broker.Verdict) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.settled[v]
}

// Peak returns the highest number of unsettled deliveries that any one consumer has held.
func (b *Broker) Peak() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.peak
}

// Unsettled returns the number of deliveries that consumers have not settled yet.
func (b *Broker) Unsettled() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := 0
	for _, q := range b.queues {
		for _, c := range q.consumers {
			n += len(c.unsettled)
		}
	}
	return n
}

// Consumers returns the number of consumers on a queue.
func (b *Broker) Consumers(queue string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.queue(queue).consumers)
}

// Wrong lists the invalid settlements: those of unknown or already settled deliveries. A real broker
// would have closed the channel.
func (b *Broker) Wrong() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.wrong
}

// Dial implements broker.Dialer.
func (b *Broker) Dial(ctx context.Context) (broker.Session, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.denied != nil {
		return nil, b.denied
	}
	s := &session{b: b, done: make(chan struct{})}
	b.sessions[s] = true
	return s, ctx.Err()
}

func (b *Broker) queue(name string) *queue {
	q := b.queues[name]
	if q == nil {
		q = &queue{name: name}
		b.queues[name] = q
	}
	return q
}

// deliver distributes ready messages round-robin among the consumers that have prefetch credit left.
func (q *queue) deliver(b *Broker) {
	for tried := 0; q.ready.Len() > 0 && tried < len(q.consumers); {
		c := q.consumers[q.next%len(q.consumers)]
		q.next++
		if c.cancelled || c.isFull() {
			tried++
			continue
		}
		tried = 0
		m := q.ready.Remove(q.ready.Front()).(*message)
		c.tag++
		c.unsettled[c.tag] = m
		b.peak = max(b.peak, len(c.unsettled))
		c.deliveries <- &broker.Delivery{
			Properties: m.properties(&c.source.Queue), Tag: c.tag, Queue: q.name,
			Exchange: m.pub.Exchange, RoutingKey: m.pub.RoutingKey, Redelivered: m.returns > 0, Body: m.pub.Body,
		}
	}
}

type session struct {
	b         *Broker
	done      chan struct{}
	ended     bool
	err       error
	consumers []*consumer
}

func (s *session) Consume(ctx context.Context, src broker.Source) (broker.Consumer, error) {
	s.b.mu.Lock()
	defer s.b.mu.Unlock()
	if s.ended {
		return nil, broker.ErrClosed
	}
	q := s.b.queue(src.Queue.Name)
	s.b.consumed++
	c := &consumer{
		name: fmt.Sprintf("%s-%d", src.Queue.Name, s.b.consumed),
		b:    s.b, q: q, source: src, unsettled: map[uint64]*message{},
		deliveries: make(chan *broker.Delivery, 2*src.Credit), credit: src.Credit, done: make(chan struct{}),
	}
	s.consumers = append(s.consumers, c)
	q.consumers = append(q.consumers, c)
	q.deliver(s.b)
	return c, ctx.Err()
}

// Declare creates the queue if it does not exist. Its arguments are ignored.
func (s *session) Declare(ctx context.Context, q broker.Queue) error {
	s.b.mu.Lock()
	defer s.b.mu.Unlock()
	if s.ended {
		return broker.ErrClosed
	}
	s.b.queue(q.Name)
	return ctx.Err()
}

func (s *session) Publish(_ context.Context, p *broker.Publication, done func(error)) error {
	s.b.mu.Lock()
	if s.ended {
		s.b.mu.Unlock()
		return broker.ErrClosed
	}
	err := s.b.refuse
	if err == nil && !s.b.delay(p) {
		q := s.b.queue(p.RoutingKey)
		q.ready.PushBack(&message{pub: *p})
		q.deliver(s.b)
	}
	s.b.mu.Unlock()
	done(err)
	return nil
}

func (s *session) Blocked() (reason string, since time.Time) {
	s.b.mu.Lock()
	defer s.b.mu.Unlock()
	return s.b.blocked.reason, s.b.blocked.since
}

func (s *session) Done() <-chan struct{} { return s.done }

func (s *session) Err() error {
	s.b.mu.Lock()
	defer s.b.mu.Unlock()
	return s.err
}

func (s *session) Close(context.Context) error {
	s.b.mu.Lock()
	defer s.b.mu.Unlock()
	s.end(nil)
	return nil
}

func (s *session) end(err error) {
	if s.ended {
		return
	}
	s.ended = true
	s.err = err
	delete(s.b.sessions, s)
	close(s.done)
	for _, c := range s.consumers {
		c.end(err)
	}
}

type consumer struct {
	name       string
	b          *Broker
	q          *queue
	source     broker.Source
	tag        uint64
	unsettled  map[uint64]*message
	deliveries chan *broker.Delivery // has room for the consumer's credit and one renewal
	credit     int                   // for the deliveries after renewedAt
	renewedAt  uint64                // the last tag before the latest Renew
	earlier    int                   // the unsettled deliveries up to renewedAt
	cancelled  bool
	done       chan struct{}
	ended      bool
	err        error
}

// Tag returns the consumer tag: the queue's name followed by a number.
func (c *consumer) Tag() string { return c.name }

func (c *consumer) Deliveries() <-chan *broker.Delivery { return c.deliveries }

func (c *consumer) Settle(tag uint64, v broker.Verdict) error {
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	if c.ended {
		return broker.ErrStale
	}
	m, ok := c.unsettled[tag]
	if !ok {
		c.b.wrong = append(c.b.wrong, fmt.Sprintf("queue %s: tag %d settled twice or unknown", c.q.name, tag))
		return nil
	}
	delete(c.unsettled, tag)
	if tag <= c.renewedAt {
		c.earlier--
	}
	if v.Returns() {
		m.returns++
		c.q.ready.PushFront(m)
	}
	c.b.settled[v]++
	if c.source.Settled != nil {
		c.source.Settled(1)
	}
	c.q.deliver(c.b)
	return nil
}

func (c *consumer) isFull() bool {
	return len(c.unsettled)-c.earlier >= c.credit || len(c.deliveries) == cap(c.deliveries)
}

// Renew allows credit deliveries in addition to those that are unsettled, as the AMQP client does.
func (c *consumer) Renew(credit int) {
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	c.credit = min(credit, c.source.Credit)
	c.renewedAt = c.tag
	c.earlier = len(c.unsettled)
	c.q.deliver(c.b)
}

func (c *consumer) Cancel(context.Context) error {
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	if !c.cancelled && !c.ended {
		c.cancelled = true
		close(c.deliveries)
	}
	return nil
}

func (c *consumer) Done() <-chan struct{} { return c.done }

func (c *consumer) Err() error {
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	return c.err
}

func (c *consumer) Close(context.Context) error {
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	c.end(nil)
	return nil
}

// end closes the consumer and requeues its unsettled deliveries in their original order.
func (c *consumer) end(err error) {
	if c.ended {
		return
	}
	c.ended = true
	c.err = err
	for i, other := range c.q.consumers {
		if other == c {
			c.q.consumers = append(c.q.consumers[:i:i], c.q.consumers[i+1:]...)
		}
	}
	tags := slices.Sorted(maps.Keys(c.unsettled))
	for _, tag := range slices.Backward(tags) {
		m := c.unsettled[tag]
		m.returns++
		c.q.ready.PushFront(m)
	}
	close(c.done)
	if !c.cancelled {
		close(c.deliveries)
	}
	c.q.deliver(c.b)
}

// QueueCounts is like the method of an AMQP session.
func (s *session) QueueCounts(_ context.Context, queue string) (ready, consumers int, err error) {
	return s.b.Len(queue), s.b.Consumers(queue), nil
}
