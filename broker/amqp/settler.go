package amqp

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// settler queues the settlements of a consumer and writes them from a single goroutine. With several
// goroutines, acks on one channel could be reordered, and the order matters for a multiple-ack.
type settler struct {
	channels []*consumerChannel
	settled  func(int)

	republisher *republisher // nil without Source.Republish

	mu     sync.Mutex
	queue  []settlement
	wakeAt int  // queue length at which add wakes the goroutine
	dead   bool // stopped: Settle returns ErrStale
	gone   bool // the goroutine has exited and reported the dropped settlements

	ordered   bool // Source.Ordered applies, and the consumer is not cancelled yet
	heldUntil time.Time

	wake    chan struct{}      // capacity 1
	flushes chan chan struct{} // flush requests; the goroutine closes each when it is done
	ended   chan struct{}      // closed when run returns

	lastSent atomic.Pointer[time.Time] // when the latest frame was written; nil if none was
	written  atomic.Uint64             // number of deliveries that those frames have settled

	// These fields are used only by the settler's goroutine.
	spare  []settlement
	frames []frame
	dirty  []*consumerChannel // channels with settlements that are not sent yet
}

type settlement struct {
	channel int
	tag     uint64
	verdict broker.Verdict
}

func settlementOf(tag uint64, v broker.Verdict) settlement {
	return settlement{channel: int(tag >> channelShift), tag: tag & (1<<channelShift - 1), verdict: v}
}

func newSettler(channels []*consumerChannel, settled func(int)) *settler {
	if settled == nil {
		settled = func(int) {}
	}
	return &settler{
		channels: channels, settled: settled, wakeAt: 1,
		wake:    make(chan struct{}, 1),
		flushes: make(chan chan struct{}),
		ended:   make(chan struct{}),
	}
}

// Settle implements [broker.Consumer].
func (c *consumer) Settle(tag uint64, v broker.Verdict) error {
	x := settlementOf(tag, v)
	if x.channel >= len(c.channels) || x.tag == 0 || x.tag > c.channels[x.channel].last.Load() {
		return fmt.Errorf("amqp: settle: %#x is not a delivery of this consumer", tag)
	}
	if v < broker.Ack || v > broker.Failed {
		return fmt.Errorf("amqp: settle: unknown verdict %d", v)
	}
	return c.settler.add(x)
}

// add queues x without blocking. The prefetch count limits the length of the queue.
func (s *settler) add(x settlement) error {
	s.mu.Lock()
	if s.dead {
		s.mu.Unlock()
		return broker.ErrStale
	}
	if s.republisher.intercept(x) {
		s.mu.Unlock()
		return nil
	}
	if x.verdict == broker.Requeue {
		s.expectCancelLocked()
	}
	s.queue = append(s.queue, x)
	wake := len(s.queue) == s.wakeAt
	s.mu.Unlock()
	if wake {
		s.signal()
	}
	return nil
}

// resume queues settlements that the republisher had intercepted.
func (s *settler) resume(list []settlement) {
	if len(list) == 0 {
		return
	}
	s.mu.Lock()
	gone := s.gone
	s.queue = append(s.queue, list...)
	s.mu.Unlock()
	if gone {
		s.settled(len(list))
	}
	s.signal()
}

func (s *settler) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// stop makes add refuse further settlements. The goroutine keeps running until its done channel is
// closed.
func (s *settler) stop() {
	s.mu.Lock()
	s.dead = true
	s.mu.Unlock()
}

// run writes settlements until done is closed, and then reports the unsent ones as dropped. The
// caller must call stop before it closes done.
func (s *settler) run(done <-chan struct{}) {
	defer close(s.ended)
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		var flush chan struct{}
		select {
		case <-s.wake:
		case <-timer.C:
		case flush = <-s.flushes:
		case <-done:
			s.drop()
			return
		}
		held := false
		for again := true; again; {
			held = !s.pass(flush != nil)
			again = !held && s.sleep()
		}
		if flush != nil {
			close(flush)
		}
		if held || len(s.dirty) > 0 {
			timer.Reset(settleTick)
		} else {
			timer.Stop()
		}
	}
}

// pass gives the queued settlements to the ack planners and sends the frames that are due. While
// settlements are held back, it does nothing and returns false.
func (s *settler) pass(flush bool) bool {
	s.mu.Lock()
	if s.heldLocked() {
		s.mu.Unlock()
		return false
	}
	batch := s.queue
	s.queue = s.spare[:0]
	s.wakeAt = math.MaxInt // the goroutine is awake, so add need not wake it
	s.mu.Unlock()

	now := time.Now()
	n := 0
	for _, x := range batch {
		l := s.channels[x.channel]
		if !l.dirty {
			l.dirty = true
			s.dirty = append(s.dirty, l)
		}
		if !l.acks.settle(x.tag, x.verdict, now) {
			n++ // a duplicate: count it, but sending it would close the channel
		}
	}
	s.spare = batch

	still := s.dirty[:0]
	for _, l := range s.dirty {
		s.frames = l.acks.plan(now, flush, s.frames[:0])
		for _, f := range s.frames {
			l.send(f)
			n += f.n
			s.written.Add(uint64(f.n))
		}
		if l.dirty = l.acks.waiting(); l.dirty {
			still = append(still, l)
		}
	}
	clear(s.dirty[len(still):])
	s.dirty = still
	if n > 0 {
		s.lastSent.Store(&now)
		s.settled(n)
	}
	return true
}

// sleep sets the queue length at which add wakes the goroutine. If no acks are held, that is the
// first settlement. Otherwise the timer will wake the goroutine anyway, so it is a full batch. sleep
// returns true if the queue is already that long.
func (s *settler) sleep() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wakeAt = 1
	if len(s.dirty) > 0 {
		s.wakeAt = s.batch()
	}
	return len(s.queue) >= s.wakeAt
}

// batch returns how many new settlements justify waking the goroutine: enough for a multiple-ack, but
// at most half the prefetch count so that the broker can keep delivering.
func (s *settler) batch() int {
	return max(1, min(prefixBatch, s.channels[0].prefetch/2))
}

// send writes f. An error means that the channel is closed. In that case consumer.watch or the session
// reports the reason, and the broker redelivers the messages.
func (l *consumerChannel) send(f frame) {
	if l.broken {
		return
	}
	var err error
	switch f.verdict {
	case broker.Ack:
		err = l.ch.Ack(f.tag, f.multiple)
	case broker.Requeue:
		err = l.ch.Nack(f.tag, false, true)
	case broker.Reject:
		err = l.ch.Reject(f.tag, false)
	case broker.Failed: // RabbitMQ distinguishes Failed from Requeue by the AMQP method
		err = l.ch.Reject(f.tag, true)
	}
	l.broken = err != nil
}

// drop reports to Source.Settled the settlements that were still unsent when the consumer ended.
func (s *settler) drop() {
	s.mu.Lock()
	n := len(s.queue)
	s.queue = nil
	s.gone = true
	s.mu.Unlock()
	for _, l := range s.channels {
		n += l.acks.held + len(l.acks.urgent)
	}
	if n > 0 {
		s.settled(n)
	}
}

// flush waits until all previously queued settlements have been written, unless they are held back.
func (s *settler) flush(ctx context.Context) error {
	return awaitFlush(ctx, s.flushes, s.ended)
}

// awaitFlush asks a goroutine to flush, and waits until it has done so or has ended.
func awaitFlush(ctx context.Context, flushes chan<- chan struct{}, ended <-chan struct{}) error {
	done := make(chan struct{})
	select {
	case flushes <- done:
	case <-ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case <-done:
		return nil
	case <-ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
