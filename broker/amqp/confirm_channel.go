package amqp

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/align"
	"github.com/magne-actors/magne-actors/internal/chans"
	"github.com/magne-actors/magne-actors/internal/refusal"
)

// confirmChannel is an AMQP channel in confirm mode that publishes to one exchange.
type confirmChannel struct {
	l        *publishConn
	exchange string // this channel's key in l.channels

	opened   chan struct{} // closed once the following fields are set
	err      error         // error from opening the channel
	ch       *amqp091.Channel
	confirms chan amqp091.Confirmation
	returns  chan amqp091.Return
	closed   chan *amqp091.Error

	done chan struct{} // closed when the channel can no longer publish

	// These fields are used only by the goroutine that runs collect.
	began   time.Time
	refused int       // number of consecutive basic.nack replies
	blocked time.Time // when the connection was last seen blocked

	mu      sync.Mutex
	retired bool      // accepts no new publications, and closes after its last confirm
	pending []pending // unconfirmed publications, in publishing order
	first   uint64    // sequence number of pending[0]
	next    uint64    // sequence number after that of the latest returned message
}

// pending is a publication that is waiting for its confirm.
type pending struct {
	p        *broker.Publication
	at       time.Time // when it was published
	confirm  *amqp091.DeferredConfirmation
	done     func(error)
	returned string // the broker's reason, if it returned the message as unroutable
	acked    bool   // set when the channel ends: acked while an earlier one was unconfirmed
}

// errChannelEnded tells the caller to retry the publication on another channel.
var errChannelEnded = errors.New("the channel has ended")

func newConfirmChannel(l *publishConn, exchange string) *confirmChannel {
	return &confirmChannel{l: l, exchange: exchange, opened: make(chan struct{}), done: make(chan struct{}), first: 1}
}

// run opens the channel and processes its confirms until it closes.
func (o *confirmChannel) run() {
	if o.err = o.open(); o.err != nil {
		close(o.done)
		o.l.forget(o)
		close(o.opened)
		return
	}
	close(o.opened)
	o.began = time.Now()
	o.collect()
}

func (o *confirmChannel) open() error {
	ch, err := o.l.Channel()
	if err != nil {
		return fmt.Errorf("%w: %w", errPublishConnLost, err)
	}
	window := cap(o.l.slots)
	// The buffers have room for every unconfirmed publication, because amqp091-go drops notifications
	// if a listener is too slow.
	o.confirms = ch.NotifyPublish(make(chan amqp091.Confirmation, window))
	o.returns = ch.NotifyReturn(make(chan amqp091.Return, window))
	o.closed = ch.NotifyClose(make(chan *amqp091.Error, 1))
	o.ch = ch
	if err := ch.Confirm(false); err != nil {
		return fmt.Errorf("%w: %w", errPublishConnLost, err)
	}
	return nil
}

func (o *confirmChannel) send(m *broker.Publication, out amqp091.Publishing, done func(error)) error {
	if o.err != nil {
		return o.err
	}
	// The mutex keeps pending in the order of the channel's sequence numbers.
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.retired || chans.IsClosed(o.done) {
		return errChannelEnded
	}
	o.pending = append(o.pending, pending{p: m, at: time.Now(), done: done})
	const mandatory, immediate = true, false
	confirm, err := o.ch.PublishWithDeferredConfirm(m.Exchange, m.RoutingKey, mandatory, immediate, out)
	if err != nil {
		// The broker did not receive the whole message, so it will send no confirm.
		o.pending = o.pending[:len(o.pending)-1]
		if errors.Is(err, amqp091.ErrClosed) && !o.l.IsClosed() {
			o.l.forget(o) // only the channel has closed, and collect has not noticed yet
			return errChannelEnded
		}
		return fmt.Errorf("%w: %w", errPublishConnLost, err)
	}
	o.pending[len(o.pending)-1].confirm = confirm
	return nil
}

// collect processes the confirms in publishing order. The broker sends a message's basic.return
// before its confirm, but amqp091-go delivers the two on separate Go channels. collect therefore
// reads all available returns before each confirm.
func (o *confirmChannel) collect() {
	interval := max(o.l.s.d.ConfirmTimeout/8, time.Millisecond)
	check := align.Next(interval)
	for open := true; open; {
		select {
		case c, ok := <-o.confirms:
			o.takeReturns()
			open = ok
			if ok {
				o.settle(c.DeliveryTag)
			}
		case now := <-check:
			check = align.Next(interval)
			o.giveUpUnconfirmed(now)
		}
	}
	reply := <-o.closed
	if most, known := sizeLimit(reply); known {
		o.l.sizeLimit.Store(int64(most))
	}
	rest := o.end()
	cause := o.l.cause(reply)
	if reply != nil && !o.l.IsClosed() {
		cause = errors.New("the broker has closed the channel: " + errorText(reply))
	}
	o.fail(rest, reply, cause)
}

// end stops publishing on this channel. It removes and returns the pending publications, including
// those whose confirms amqp091-go is holding back.
func (o *confirmChannel) end() (rest []pending) {
	o.noteLateAcks()
	o.mu.Lock()
	if !chans.IsClosed(o.done) {
		close(o.done)
	}
	rest = o.pending
	o.pending = nil
	o.mu.Unlock()
	o.l.forget(o)
	return rest
}

// noteLateAcks marks the publications that were acked while an earlier one was still unconfirmed. It
// then reads the returns, because a return always arrives before the ack. For a publication without
// an ack, amqp091-go does not say whether the broker refused it or the channel closed first.
func (o *confirmChannel) noteLateAcks() {
	o.mu.Lock()
	for i := range o.pending {
		o.pending[i].acked = o.pending[i].confirm.Acked()
	}
	o.mu.Unlock()
	o.takeReturns()
}

func (o *confirmChannel) fail(rest []pending, reply *amqp091.Error, cause error) {
	for i := range rest {
		x := &rest[i]
		if x.acked {
			x.done(x.outcome(true, o.l.connection))
		} else {
			x.done(x.lost(reply, cause))
		}
		<-o.l.slots
	}
}

// giveUpUnconfirmed abandons the channel if its oldest publication has exceeded ConfirmTimeout.
// RabbitMQ (3.10.8) can lose a publication that arrives just before it blocks publishers. amqp091-go
// delivers confirms in order, so it would hold back all later confirms of the channel forever.
func (o *confirmChannel) giveUpUnconfirmed(now time.Time) {
	limit := o.l.s.d.ConfirmTimeout
	if o.l.isBlocked() {
		o.blocked = now
	}
	o.mu.Lock()
	late := len(o.pending) > 0 && now.Sub(o.pending[0].at) > limit && now.Sub(o.blocked) > limit
	o.mu.Unlock()
	if !late {
		return
	}
	o.fail(o.end(), nil, fmt.Errorf("the broker has not confirmed the message within %v", limit))
	o.l.abandon(o.ch)
}

func (o *confirmChannel) takeReturns() {
	for {
		select {
		case r, ok := <-o.returns:
			if !ok {
				o.returns = nil // amqp091-go closes it when the AMQP channel closes
				return
			}
			o.noteReturn(&r)
		default:
			return
		}
	}
}

// noteReturn marks the pending publication that the broker has returned. A basic.return has no
// sequence number, so it is matched by content. Returns arrive in publishing order, so the search
// starts after the previous match. If several publications are equal in all compared fields, it does
// not matter which one is marked.
func (o *confirmChannel) noteReturn(r *amqp091.Return) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.next = max(o.next, o.first)
	for i := int(o.next - o.first); i < len(o.pending); i++ {
		if o.pending[i].equals(r) {
			o.next = o.first + uint64(i) + 1
			o.pending[i].returned = fmt.Sprintf("%d %s", r.ReplyCode, r.ReplyText)
			return
		}
	}
}

func (x *pending) equals(r *amqp091.Return) bool {
	p := x.p
	return p.Exchange == r.Exchange && p.RoutingKey == r.RoutingKey &&
		p.MessageID == r.MessageId && p.CorrelationID == r.CorrelationId &&
		p.Type == r.Type && p.ReplyTo == r.ReplyTo &&
		bytes.Equal(p.Body, r.Body)
}

// settle reports the outcome of the publication with the given sequence number.
//
// It takes the outcome from the publication's DeferredConfirmation, because the listener's value can
// be wrong in amqp091-go 1.16.0. If a publication is nacked while an earlier one is unconfirmed, and
// a multiple-ack then covers both, the listener sees an ack (confirms.Multiple). RabbitMQ sends
// exactly that sequence when a queue is briefly full, and the refused message would count as
// published.
func (o *confirmChannel) settle(number uint64) {
	o.mu.Lock()
	if len(o.pending) == 0 || o.first != number {
		o.mu.Unlock()
		return // confirms arrive in order, so this one matches no pending publication
	}
	x := o.pending[0]
	o.pending[0] = pending{}
	o.pending = o.pending[1:]
	o.first++
	o.mu.Unlock()
	ack := x.confirm.Acked()
	x.done(x.outcome(ack, o.l.connection))
	<-o.l.slots
	o.retireIfRefused(ack)
}

// RabbitMQ (3.10.8) does not notify a channel when the length limit of a full reject-publish queue is
// removed. It keeps refusing that channel's messages but accepts those of a new channel. A channel is
// therefore replaced after maxRefused consecutive refusals. It must be at least refusedAfter old, so
// that a queue that is still full does not cause a new channel for every message.
const (
	maxRefused   = 3
	refusedAfter = time.Second
)

// retireIfRefused replaces this channel if the broker keeps refusing its publications.
func (o *confirmChannel) retireIfRefused(ack bool) {
	o.refused++
	if ack {
		o.refused = 0
	}
	o.mu.Lock()
	if !o.retired && o.refused >= maxRefused && time.Since(o.began) > refusedAfter {
		o.retired = true
		o.l.forget(o)
	}
	over := o.retired && len(o.pending) == 0
	o.mu.Unlock()
	if over {
		_ = o.ch.Close() // an error means that the connection is lost, which also closes the channel
	}
}

func (x *pending) outcome(ack bool, from *connection) error {
	switch {
	case x.returned != "":
		return fmt.Errorf("amqp: publish to exchange %q, key %q: %w: %s", x.p.Exchange, x.p.RoutingKey, broker.ErrUnroutable, x.returned)
	case !ack && !refusal.IsConclusive(from.isRabbitMQ(), x.p.Exchange):
		return fmt.Errorf("amqp: publish to exchange %q, key %q: %w; %w", x.p.Exchange, x.p.RoutingKey, broker.ErrRefused, refusal.ErrInconclusive)
	case !ack:
		return fmt.Errorf("amqp: publish to exchange %q, key %q: %w", x.p.Exchange, x.p.RoutingKey, broker.ErrRefused)
	}
	return nil
}

// Errors for publications whose channel the broker closed because of their exchange.
var (
	errNoExchange = fmt.Errorf("%w: no such exchange: %w", broker.ErrUnroutable, broker.ErrTopology)
	errForbidden  = fmt.Errorf("%w: %w", broker.ErrRefused, broker.ErrForbidden)
	// errUnwritten is a refusal, because each immediate repetition would add a copy that cannot be written either.
	errUnwritten = fmt.Errorf("%w; %w", broker.ErrRefused, refusal.ErrInconclusive)
)

// lost returns the error for a publication whose channel closed before the confirm. The outcome is
// unknown, unless the broker closed the channel because of this publication's exchange or size. If the embedded
// broker could not write a message, the error is an inconclusive refusal.
func (x *pending) lost(reply *amqp091.Error, cause error) error {
	sentinel := broker.ErrUnknown
	if most, known := sizeLimit(reply); known && len(x.p.Body) > most {
		return fmt.Errorf("amqp: publish to exchange %q, key %q: %w", x.p.Exchange, x.p.RoutingKey, tooLarge(len(x.p.Body), most))
	}
	if reply != nil && reply.Server && refusalMatches(reply.Reason, x.p.Exchange, x.p.RoutingKey) {
		switch reply.Code {
		case amqp091.NotFound:
			sentinel = errNoExchange
		case amqp091.AccessRefused:
			sentinel = errForbidden
		}
	}
	if reply != nil && reply.Server && reply.Code == amqp091.ResourceError {
		sentinel = errUnwritten
	}
	text := "closed"
	if cause != nil {
		text = strings.TrimPrefix(cause.Error(), "amqp: ")
	}
	return fmt.Errorf("amqp: publish to exchange %q, key %q: %w: %s", x.p.Exchange, x.p.RoutingKey, sentinel, text)
}
