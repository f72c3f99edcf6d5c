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
)

// session implements [broker.Session] with one connection for consuming, and a second one that
// OpenPublisher or the first Publish opens. It never reconnects; the package comment explains why.
type session struct {
	d             Dialer
	connection    *connection // for consuming and declaring
	pub           *publisher
	consumerCount atomic.Int64  // number of consumers created, used to name them
	creators      chan struct{} // semaphore with one slot per connection of a creator
	expiresAfter  atomic.Int64  // see UnusedQueuesExpire

	transientDenial atomic.Pointer[amqp091.Error] // the broker's reply, once it has denied a transient queue
	accepted        sync.Map                      // what has been logged: replies about differing declarations, and roles with a refusal

	done chan struct{}
	wg   sync.WaitGroup // goroutines of the session and its consumers

	mu        sync.Mutex
	err       error
	closing   bool // Close was called
	dead      bool
	consumers map[*consumer]struct{}
}

var (
	_ broker.Session   = (*session)(nil)
	_ broker.Addressed = (*session)(nil)
)

func newSession(d Dialer, l *connection) *session {
	s := &session{d: d, connection: l, creators: make(chan struct{}, maxCreators), done: make(chan struct{}), consumers: map[*consumer]struct{}{}}
	s.pub = newPublisher(s)
	// Goroutines: watch the connection for closing and blocking. They are counted in the session's
	// WaitGroup and exit when the connection closes.
	s.wg.Go(func() {
		s.terminate(l.cause(<-l.closed))
	})
	s.wg.Go(func() {
		for b := range l.blocks {
			l.noteBlocking(b)
		}
	})
	return s
}

// terminate ends the session, its consumers and its publisher. Only the first call has an effect.
func (s *session) terminate(cause error) {
	s.mu.Lock()
	if s.dead {
		s.mu.Unlock()
		return
	}
	s.dead = true
	if !s.closing {
		s.err = cause
		if cause == nil {
			s.err = errors.New("amqp: connection lost")
		}
	}
	err := s.err
	consumers := s.consumers
	s.consumers = nil
	s.mu.Unlock()

	for c := range consumers {
		c.terminate(err)
	}
	s.connection.socket.abort()
	s.pub.terminate()
	close(s.done)
}

// Address implements [broker.Addressed].
func (s *session) Address() string { return s.d.address() }

// Done implements [broker.Session].
func (s *session) Done() <-chan struct{} { return s.done }

// Err implements [broker.Session].
func (s *session) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Blocked implements [broker.Session]. The broker normally blocks only connections that publish, but
// Blocked checks the connection for consuming too.
func (s *session) Blocked() (reason string, since time.Time) {
	links := []*connection{s.connection}
	s.pub.mu.Lock()
	if s.pub.connection != nil && !s.pub.connection.isDone() {
		links = append(links, s.pub.connection.connection)
	}
	s.pub.mu.Unlock()
	for _, l := range links {
		if b := l.block.Load(); b != nil && (since.IsZero() || b.since.Before(since)) {
			reason = b.reason
			since = b.since
		}
	}
	return reason, since
}

// usable returns an error if the session is closing or has ended.
func (s *session) usable() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.usableLocked()
}

// spawn runs f on a goroutine that the session waits for. It returns an error if the session is
// closing or has ended.
func (s *session) spawn(f func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.usableLocked(); err != nil {
		return err
	}
	s.wg.Go(f)
	return nil
}

// withTimeout returns a context that ends after the timeout, or with the session.
func (s *session) withTimeout(timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	// Goroutines: cancels ctx if the session ends; exits with ctx.
	go func() {
		select {
		case <-s.done:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

func (s *session) usableLocked() error {
	switch {
	case s.closing:
		return broker.ErrClosed
	case s.dead:
		return s.err
	}
	return nil
}

// register adds c to the consumers that end with the session.
func (s *session) register(c *consumer) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.usableLocked(); err != nil {
		return err
	}
	s.consumers[c] = struct{}{}
	return nil
}

func (s *session) forget(c *consumer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.consumers, c)
}

// Close implements [broker.Session]. If ctx ends first, Close still closes the session, and returns
// an error that says what was left unfinished.
func (s *session) Close(ctx context.Context) error {
	s.mu.Lock()
	again := s.closing
	s.closing = true
	consumers := make([]*consumer, 0, len(s.consumers))
	for c := range s.consumers {
		consumers = append(consumers, c)
	}
	s.mu.Unlock()
	if again {
		return nil
	}

	var wg sync.WaitGroup
	errs := make([]error, len(consumers)+1)
	for i, c := range consumers {
		wg.Go(func() { errs[i] = c.quiesce(ctx) })
	}
	wg.Wait()
	errs[len(consumers)] = s.pub.close(ctx) // after the consumers, which may republish
	for _, c := range consumers {
		c.terminate(nil)
	}
	s.connection.close(ctx)
	s.terminate(nil)
	s.await(ctx)
	return errors.Join(errs...)
}

// await waits for the session's goroutines, but only until ctx ends, in case a user's callback
// blocks.
func (s *session) await(ctx context.Context) {
	ended := make(chan struct{})
	go func() {
		s.wg.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-ctx.Done():
	}
}

// Consume implements [broker.Session].
func (s *session) Consume(ctx context.Context, src broker.Source) (broker.Consumer, error) {
	if src.Credit < 1 || src.Credit > maxConsumerChannels*maxPrefetch {
		return nil, fmt.Errorf("amqp: consume %q: credit %d is not in 1..%d", src.Queue.Name, src.Credit, maxConsumerChannels*maxPrefetch)
	}
	// amqp091-go's calls take no context and return only when the broker replies or the connection
	// closes. Run them on a goroutine, and close the new consumer if ctx ends first.
	type result struct {
		c   *consumer
		err error
	}
	taken := make(chan struct{})
	results := make(chan result)
	err := s.spawn(func() { //nolint:contextcheck // what the consumer does at its end is not of this call
		c, err := s.consume(src)
		select {
		case results <- result{c, err}:
		case <-taken:
			if err == nil {
				closing, cancel := context.WithTimeout(context.Background(), republishTimeout)
				defer cancel()
				_ = c.Close(closing) // it may have received messages that need to be republished
			}
		}
	})
	if err != nil {
		return nil, fmt.Errorf("amqp: consume %q: %w", src.Queue.Name, err)
	}
	select {
	case r := <-results:
		if r.err != nil {
			return nil, r.err
		}
		return r.c, nil
	case <-ctx.Done():
		close(taken)
		return nil, unanswered(ctx, "consume", src.Queue.Name)
	}
}

func (s *session) consume(src broker.Source) (*consumer, error) {
	if err := s.declare(src.Queue); err != nil {
		return nil, s.explain(err)
	}
	c := newConsumer(s, src)
	err := c.start()
	if refusesPriority(err) {
		c.abandon()
		if src.Queue.Declare == broker.DeclareExisting {
			return nil, streamError(src.Queue.Name)
		}
		c = newConsumer(s, src)
		c.args = nil
		c.isStream = true
		err = c.start()
	}
	if err != nil {
		c.abandon()
		return nil, s.explain(err)
	}
	return c, nil
}

// Declare implements [broker.Session].
func (s *session) Declare(ctx context.Context, q broker.Queue) error {
	result := make(chan error, 1)                                // amqp091-go's calls take no context
	err := s.spawn(func() { result <- s.explain(s.declare(q)) }) //nolint:contextcheck // a declaration ends with the session, not with this call
	if err != nil {
		return fmt.Errorf("amqp: declare %q: %w", q.Name, err)
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return unanswered(ctx, "declare", q.Name)
	}
}

// unanswered returns the error for a call whose context ended before the broker replied. While a
// quorum queue has no leader, RabbitMQ delays requests for it even though the connection is healthy.
func unanswered(ctx context.Context, what, queue string) error {
	if err := ctx.Err(); !errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("amqp: %s %q: %w", what, queue, err)
	}
	return fmt.Errorf("amqp: %s %q: no reply from the broker (%w): a quorum queue does not reply while it has no leader; check with `rabbitmq-queues quorum_status %s`",
		what, queue, ctx.Err(), queue)
}

// explain improves errors of amqp091-go. It adds advice to ErrChannelMax, and replaces ErrClosed or a
// forced close with the reason why the session ended. It waits briefly for that reason, because
// amqp091-go fails pending calls before it notifies the session.
func (s *session) explain(err error) error {
	if errors.Is(err, amqp091.ErrChannelMax) {
		return fmt.Errorf("%w: all pools consume on one connection, and the broker allows it %d channels (channel_max): raise that in rabbitmq.conf, "+
			"lower watermarks.high, or spread the pools over several instances", err, s.connection.Config.ChannelMax)
	}
	if !errors.Is(err, amqp091.ErrClosed) && broker.ErrorCode(err) != amqp091.ConnectionForced {
		return err
	}
	moment := time.NewTimer(time.Second)
	defer moment.Stop()
	select {
	case <-s.done:
	case <-moment.C:
	}
	return cmp.Or(s.usable(), err)
}

// Publish implements [broker.Session].
func (s *session) Publish(ctx context.Context, p *broker.Publication, done func(error)) error {
	err := s.usable()
	if err == nil {
		err = s.pub.publish(ctx, p, done)
	}
	if err != nil {
		return fmt.Errorf("amqp: publish to exchange %q, key %q: %w", p.Exchange, p.RoutingKey, err)
	}
	return nil
}
