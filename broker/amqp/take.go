package amqp

import (
	"context"
	"fmt"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

// Taking is a look at the messages of a queue from its head on, on a channel of its
// own. The broker keeps each of them until it is acked: what is not, is back in the
// queue after Close, or when the connection or the process ends, however that happens.
// It is for one goroutine at a time.
//
// A quorum queue counts each return towards its delivery limit. So a message that has
// returned before is replaced by a copy at the end of the queue, as [broker.Republish]
// describes. Call Pass for each message that stays, and KeepOrder after the last one.
type Taking struct {
	// Ready is how many messages were there at first.
	Ready int
	// Shared: at first the queue had consumers, who may have more. In a quorum queue
	// everybody is one who has a message.
	Shared bool
	// Most is how many of them Next is going to be called for, at most. What is not
	// looked at is not taken: it would count as delivered. It is Ready at first.
	Most int

	admin   *Admin
	ch      *amqp091.Channel
	queue   string
	held    tags
	batches []uint64 // the first tag of each
	begins  bool     // the next one taken is the first of a batch
	newest  uint64   // the tag of the last delivery
	taken   int
	bytes   int
	picked  bool               // by Pick: there is nothing more to take
	single  bool               // by basic.get only: a consumer has not got what it was to get
	unsure  int                // acks since the last answer of the queue
	next    []*broker.Delivery // taken, for Next
	release func() bool
	ctx     context.Context

	prepared bool
	copier   *copier             // nil: all messages return in place
	uncopied map[uint64]struct{} // tags; see Uncopied
}

const (
	// A basic.get of a quorum queue waits for its log, and RabbitMQ keeps a consumer for
	// each message that it gave. So all but the first few come by consumers, each of which
	// gets so many messages and is cancelled. They are in the memory of both sides.
	firstByGet = 16
	mostAhead  = 1000
	bytesAhead = 16 << 20
)

// Take begins to take messages. When ctx ends, the connection is cut and the Admin
// is of no more use; the messages are back in the queue then. The error wraps
// ErrCannotRepublish if reading is not safe.
func (a *Admin) Take(ctx context.Context, queue string) (*Taking, error) {
	t, err := a.begin(ctx, queue)
	if err != nil {
		return nil, err
	}
	if t.Ready == 0 {
		// A quorum queue without a leader says that it has none. A basic.get fails there.
		if err := t.get(); err != nil {
			_ = t.Close() // err says more
			return nil, err
		}
		t.Ready = t.taken
	}
	t.Most = t.Ready
	return t, nil
}

// begin opens the channel of a Taking, and decides how its messages return.
func (a *Admin) begin(ctx context.Context, queue string) (*Taking, error) {
	t := &Taking{admin: a, queue: queue, ctx: ctx, uncopied: map[uint64]struct{}{}}
	t.release = context.AfterFunc(ctx, a.link.wire.abort)
	var (
		q   amqp091.Queue
		err error
	)
	if t.ch, err = a.link.Channel(); err == nil {
		q, err = t.ch.QueueDeclarePassive(queue, false, false, false, false, nil)
	}
	if err != nil {
		t.release()
		return nil, t.failed("look at", err)
	}
	t.Ready, t.Shared = q.Messages, q.Consumers > 0
	if t.Ready > 0 {
		if err := t.prepare(); err != nil {
			_ = t.Close() // nothing was taken
			return nil, err
		}
	}
	return t, nil
}

// prepare decides how messages return. An empty queue does without the connection that this takes.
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
	for len(t.next) == 0 { // again if only copies of this Taking have come
		before := t.newest
		if err := t.more(); err != nil || t.newest == before {
			return nil, err
		}
	}
	d := t.next[0]
	t.next[0], t.next = nil, t.next[1:]
	return d, nil
}

// more takes at least one message, if one is ready.
func (t *Taking) more() error {
	if n := t.ahead(); n > 1 && !t.picked {
		if err := t.fetch(n); err != nil || len(t.next) > 0 {
			return err
		}
	}
	return t.get()
}

// ahead is how many messages to take at once: as many as were taken before, so that a
// short look takes few, within what the memory has room for.
func (t *Taking) ahead() int {
	if t.single || t.taken < firstByGet {
		return 1
	}
	return min(t.taken, t.Most-t.taken, mostAhead, bytesAhead*t.taken/(t.bytes+1))
}

// fetch takes n messages by a consumer, or fewer where somebody else has taken the rest
// or it has expired.
func (t *Taking) fetch(n int) error {
	what := "get messages of"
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
	// It has no credit left, so that nothing is on its way when it is cancelled. If fewer
	// have come, one may be: it goes back with the others, and nobody has seen it.
	t.single = got < n
	if err := t.ch.Cancel(tag, false); err != nil {
		return t.failed(what, err)
	}
	t.unsure = 0 // the cancel has gone through the queue's log, as a basic.get does
	for d := range in {
		t.take(&d)
	}
	return nil
}

const (
	lull     = 50 * time.Millisecond // without a message, until the queue is asked how many it has
	lulls    = 4                     // that it must have none
	patience = 100                   // lulls, however many it has
)

func (t *Taking) receive(in <-chan amqp091.Delivery, n int) (got int, err error) {
	silence := time.NewTimer(lull)
	defer silence.Stop()
	for quiet, empty := 0, 0; got < n && quiet < patience && empty < lulls; {
		select {
		case d, ok := <-in:
			if !ok {
				return got, amqp091.ErrClosed
			}
			t.take(&d)
			got, quiet, empty = got+1, 0, 0
		case <-silence.C:
			q, err := t.ch.QueueDeclarePassive(t.queue, false, false, false, false, nil)
			if err != nil {
				return got, err
			}
			if quiet++; q.Messages == 0 {
				empty++
			}
		}
		silence.Reset(lull)
	}
	return got, nil
}

// get takes a message, if one is ready.
func (t *Taking) get() error {
	if t.picked {
		return nil
	}
	d, ok, err := t.ch.Get(t.queue, false)
	if err != nil {
		return t.failed("get a message of", err)
	}
	if t.unsure = 0; ok {
		err = t.prepare() // if the queue was empty at first
		t.begins = true
		t.take(&d)
	}
	return err
}

func (t *Taking) take(d *amqp091.Delivery) {
	if t.begins {
		t.begins, t.batches = false, append(t.batches, d.DeliveryTag)
	}
	t.held.add(d.DeliveryTag)
	t.newest = d.DeliveryTag
	m := fromDelivery(d, d.DeliveryTag, t.queue)
	if t.copier.isOwn(m) {
		return // it was read as the original, and returns in place
	}
	m.RestoreRoute()
	t.track(m)
	t.taken++
	t.bytes += len(d.Body)
	t.next = append(t.next, m)
}

// Ack removes a message from the queue. It is certain that the broker has done so
// when Close returns no error; otherwise the message may be back in the queue.
//
// A channel of RabbitMQ keeps back what it has for a quorum queue beyond 32 commands on
// their way, and forgets it when it is closed: messages that were acked come back. A
// basic.get goes through the same log, and when it is answered, all before it is done.
func (t *Taking) Ack(tag uint64) error {
	if t.copier != nil {
		delete(t.copier.tracked, tag)
	}
	delete(t.uncopied, tag)
	return t.ack(tag)
}

// ack acks one message, or with one command the first few that are held.
func (t *Taking) ack(list ...uint64) error {
	if err := t.ch.Ack(list[len(list)-1], len(list) > 1); err != nil {
		return t.failed("ack a message of", err)
	}
	for _, tag := range list {
		t.held.remove(tag)
	}
	if t.unsure++; t.unsure < returnedAtOnce {
		return nil
	}
	return t.get()
}

// Close puts back what was not acked, in the order in which it was taken. A classic
// queue and the embedded broker have each message in its old place then. A quorum
// queue of RabbitMQ has them behind all that was not taken, when it has no
// delivery limit. Messages that are republished are at the end of the queue; if that
// fails, they return in place and Close returns the error.
func (t *Taking) Close() error {
	defer t.release()
	copying := t.copier != nil && t.copier.begun
	if t.unsure > 0 && !copying { // or it would take a copy, and return it out of order
		if err := t.get(); err != nil {
			return err
		}
	}
	var notCopied error
	for again := true; again; { // acks take further messages
		notCopied = t.republishRest()
		again = notCopied == nil && t.copier != nil && len(t.copier.tracked) > 0
	}
	err := t.putBack()
	if err == nil && t.unsure > 0 {
		err = t.awaitAcks()
	}
	if err == nil {
		err = t.ch.Close() // waits until the broker has done all before
	}
	if err != nil {
		return t.failed("put messages back in", err)
	}
	return notCopied
}

func (t *Taking) failed(what string, err error) error {
	if t.ctx.Err() != nil {
		err = context.Cause(t.ctx)
	}
	return t.admin.explain(fmt.Sprintf("%s queue %q", what, t.queue), err)
}
