package amqp

import (
	"context"
	"fmt"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

// Taking reads the messages of a queue from its head, on its own channel. The broker keeps each
// message until it is acked. Unacked messages are requeued by Close, or when the connection or the
// process ends for any reason. A Taking is not safe for concurrent use.
//
// A quorum queue counts each requeue towards its delivery limit. A message that may be near it
// is therefore replaced with a copy at the end of the queue, as [broker.Republish] describes.
// Call Pass for each message that stays in the queue, and KeepOrder after the last one.
type Taking struct {
	// Ready is the number of ready messages in the queue when reading began.
	Ready int
	// Shared is true if the queue had consumers when reading began. They may hold messages that Ready
	// does not count. A quorum queue counts every client that holds a message as a consumer.
	Shared bool
	// Most is the maximum number of messages that the caller will read with Next, and is initially
	// Ready. It limits reading ahead, because a message that is fetched counts as delivered even if
	// it is never read.
	Most int

	admin           *Admin
	ch              *amqp091.Channel
	queue           string
	held            tags
	batches         []uint64 // first delivery tag of each batch
	begins          bool     // the next delivery starts a new batch
	newest          uint64   // tag of the latest delivery
	taken           int
	bytes           int
	remaining       int                // ready messages according to the latest basic.get
	picked          bool               // nothing more may be fetched, as after Pick
	single          bool               // use only basic.get, because a consumer received fewer messages than expected
	unconfirmedAcks int                // number of acks sent since the last reply from the queue
	next            []*broker.Delivery // fetched messages that Next has not returned yet
	release         func() bool
	releaseLock     func() // nil until the Taking has tried to lock the queue
	ctx             context.Context

	prepared bool
	copier   *copier             // nil if all messages are requeued in place
	uncopied map[uint64]struct{} // tags of the messages that Uncopied counts

	delayed *delayReader // nil unless this is a delay queue on RabbitMQ
}

const (
	// On a quorum queue, each basic.get waits for the queue's log, and RabbitMQ keeps a consumer for
	// each message that it returns. Only the first firstByGet messages are therefore read that way.
	// The rest is fetched in batches, each by a short-lived consumer. mostAhead and bytesAhead limit
	// a batch, because both the client and the broker hold it in memory.
	firstByGet = 16
	mostAhead  = 1000
	bytesAhead = 16 << 20
)

// Take starts reading the messages of a queue. When ctx ends, the connection is closed, the messages
// are requeued, and the Admin can no longer be used. The error wraps ErrCannotRepublish if reading
// could make the broker drop messages. Take waits for another reader as [Admin.Lock] does. If that reader
// does not finish in time, the Taking is Shared.
func (a *Admin) Take(ctx context.Context, queue string) (*Taking, error) {
	t, err := a.begin(ctx, queue)
	if err != nil {
		return nil, err
	}
	if t.Ready == 0 {
		if err := t.countByGet(); err != nil {
			_ = t.Close() // err is the more useful error
			return nil, err
		}
	}
	t.Most = t.Ready
	return t, nil
}

// countByGet checks that the queue is empty, and otherwise corrects Ready. RabbitMQ answers a declaration with 0 messages
// and 0 consumers if a quorum queue has no leader or takes over 250 ms. The reply to basic.get comes from the queue itself.
func (t *Taking) countByGet() error {
	if err := t.get(); err != nil || t.taken == 0 {
		return err
	}
	t.Ready = t.taken + t.remaining
	t.lock() // a delay queue that seemed empty is not locked yet
	return nil
}

// begin opens the channel of a Taking, and decides whether its messages need republishing.
func (a *Admin) begin(ctx context.Context, queue string) (*Taking, error) {
	t := &Taking{admin: a, queue: queue, ctx: ctx, uncopied: map[uint64]struct{}{}, delayed: a.delayReaderFor(queue)}
	t.release = context.AfterFunc(ctx, a.connection.socket.abort)
	var err error
	if t.ch, err = a.connection.Channel(); err == nil {
		err = t.lockAndCount()
	}
	if err != nil {
		t.unlock()
		t.release()
		return nil, t.failed(newOperation(needsConfigure, "look at queue %q", t.queue), err)
	}
	if t.Ready > 0 {
		if err := t.prepare(); err != nil {
			_ = t.Close() // no message was fetched
			return nil, err
		}
	}
	return t, nil
}

// count sets Ready and Shared.
func (t *Taking) count() error {
	q, err := t.admin.countAfterRenewal(t.ctx, t.ch, t.queue)
	t.Ready = q.Messages
	t.Shared = q.Consumers > 0
	return err
}

// prepare decides, once, whether messages are republished or requeued in place. That can open a
// second connection, so it is not called while the queue is empty.
func (t *Taking) prepare() (err error) {
	if !t.prepared {
		t.prepared = true
		t.copier, err = t.admin.copierFor(t.ctx, t.queue)
	}
	return err
}

// Next returns the next message, or nil when none is ready. Its Tag is for Ack.
func (t *Taking) Next() (*broker.Delivery, error) {
	if len(t.next) == 0 {
		if err := t.republishPassed(); err != nil {
			return nil, err
		}
	}
	for len(t.next) == 0 { // repeat if all fetched messages were this Taking's own copies
		before := t.newest
		if err := t.more(); err != nil || t.newest == before {
			return nil, err
		}
	}
	d := t.next[0]
	t.next[0] = nil
	t.next = t.next[1:]
	return d, nil
}

// more fetches at least one message, if the queue has one ready.
func (t *Taking) more() error {
	if n := t.ahead(); n > 1 && !t.picked {
		if err := t.fetch(n); err != nil || len(t.next) > 0 {
			return err
		}
	}
	return t.get()
}

// ahead returns the size of the next batch. It is at most the number of messages fetched so far, so
// that a short read fetches few extra messages, and it stays within the memory limits.
func (t *Taking) ahead() int {
	if t.single || t.taken < firstByGet {
		return 1
	}
	return min(t.taken, t.Most-t.taken, mostAhead, bytesAhead*t.taken/(t.bytes+1))
}

// fetch receives n messages through a short-lived consumer. It receives fewer if other consumers have
// taken the rest or they have expired.
func (t *Taking) fetch(n int) error {
	what := newOperation(needsRead, "get messages of queue %q", t.queue)
	if err := t.ch.Qos(n, 0, false); err != nil {
		return t.failed(what, err)
	}
	tag := fmt.Sprintf("look-%d", t.taken)
	in, err := t.ch.Consume(t.queue, tag, false, false, false, false, nil)
	if err != nil {
		return t.failed(what, err)
	}
	t.begins = true
	got, err := t.receive(in, n)
	if err != nil {
		return t.failed(what, err)
	}
	// After n messages the consumer has reached its prefetch count, so no delivery is in flight when
	// it is cancelled. After fewer, one may be in flight and may never be read. It is then requeued
	// with the others.
	t.single = got < n
	if err := t.ch.Cancel(tag, false); err != nil {
		return t.failed(what, err)
	}
	t.unconfirmedAcks = 0 // like basic.get, the cancel went through the queue's log after the acks
	for d := range in {
		t.take(&d)
	}
	return nil
}

const (
	idleInterval   = 50 * time.Millisecond // time without a delivery before the queue's length is checked
	maxEmptyChecks = 4                     // stop waiting after this many checks found the queue empty
	maxIdleChecks  = 100                   // stop waiting after this many checks, even if it has messages
)

func (t *Taking) receive(in <-chan amqp091.Delivery, n int) (got int, err error) {
	silence := time.NewTimer(idleInterval)
	defer silence.Stop()
	for quiet, empty := 0, 0; got < n && quiet < maxIdleChecks && empty < maxEmptyChecks; {
		select {
		case d, ok := <-in:
			if !ok {
				return got, amqp091.ErrClosed
			}
			t.take(&d)
			got = got + 1
			quiet = 0
			empty = 0
		case <-silence.C:
			q, err := t.ch.QueueDeclarePassive(t.queue, false, false, false, false, nil)
			if err != nil {
				return got, err
			}
			quiet++
			if q.Messages == 0 && q.Consumers > 0 { // a count without this consumer is that of a slow queue
				empty++
			}
		}
		silence.Reset(idleInterval)
	}
	return got, nil
}

// get fetches one message with basic.get, if the queue has one ready.
func (t *Taking) get() error {
	if t.picked {
		return nil
	}
	d, ok, err := t.ch.Get(t.queue, false)
	if err != nil {
		return t.failed(newOperation(needsRead, "get a message of queue %q", t.queue), err)
	}
	t.unconfirmedAcks = 0
	if ok {
		t.remaining = int(d.MessageCount)
		err = t.prepare() // needed if the queue was empty when reading began
		t.begins = true
		t.take(&d)
	}
	return err
}

func (t *Taking) take(d *amqp091.Delivery) {
	if t.begins {
		t.begins = false
		t.batches = append(t.batches, d.DeliveryTag)
	}
	t.held.add(d.DeliveryTag)
	t.newest = d.DeliveryTag
	m := fromDelivery(d, d.DeliveryTag, t.queue)
	if t.copier.isOwn(m) {
		return // the caller has already read the original; this copy is requeued in place
	}
	m.RestoreRoute()
	t.track(m)
	if t.delayed != nil {
		t.delayed.note(m)
	}
	t.taken++
	t.bytes += len(d.Body)
	t.next = append(t.next, m)
}

// Ack removes a message from the queue. The removal is certain only once Close has returned nil.
// Otherwise the message may be requeued.
//
// A RabbitMQ channel has at most 32 commands in flight to a quorum queue. It buffers the rest and
// drops them when it is closed, so acked messages could reappear. Ack therefore sends a basic.get at
// intervals. That goes through the same log, so its reply proves that the earlier acks were
// processed.
func (t *Taking) Ack(tag uint64) error {
	if t.copier != nil {
		delete(t.copier.tracked, tag)
	}
	delete(t.uncopied, tag)
	return t.ack(tag)
}

// ack acks the given tags with one command. If there are several, they must be the lowest tags that
// are held.
func (t *Taking) ack(list ...uint64) error {
	if err := t.ch.Ack(list[len(list)-1], len(list) > 1); err != nil {
		return t.failed(newOperation(needsNothing, "ack a message of queue %q", t.queue), err)
	}
	for _, tag := range list {
		t.held.remove(tag)
	}
	t.unconfirmedAcks++
	if t.unconfirmedAcks < requeueBatch {
		return nil
	}
	return t.get()
}

// Close requeues the unacked messages in the order in which they were read. In a classic queue and in
// the embedded broker, each message returns to its old position. A RabbitMQ quorum queue without a
// delivery limit puts them behind the unread messages. Republished messages go to the end of the
// queue. If republishing fails, they are requeued in place and Close returns the error.
//
// The messages of a delay queue keep their due times. On RabbitMQ, Close may have to fetch the rest
// of the queue for this.
func (t *Taking) Close() error {
	defer t.release()
	defer t.unlock()
	if err := t.takeRest(); err != nil {
		return err
	}
	copying := t.copier != nil && t.copier.begun
	if t.unconfirmedAcks > 0 && !copying { // while copying, get could fetch a copy and requeue it out of order
		if err := t.get(); err != nil {
			return err
		}
	}
	var notCopied error
	for again := true; again; { // acking can fetch more messages, which may need copies too
		notCopied = t.republishRest()
		again = notCopied == nil && t.copier != nil && len(t.copier.tracked) > 0
	}
	err := t.requeueHeld()
	if err == nil && t.unconfirmedAcks > 0 {
		err = t.awaitAcks()
	}
	if err == nil {
		err = t.ch.Close() // waits until the broker has processed all earlier commands
	}
	if err != nil {
		return t.failed(newOperation(needsNothing, "put messages back in queue %q", t.queue), err)
	}
	return notCopied
}

func (t *Taking) failed(what operation, err error) error {
	if t.ctx.Err() != nil {
		err = context.Cause(t.ctx)
	}
	return t.admin.explain(what, err)
}
