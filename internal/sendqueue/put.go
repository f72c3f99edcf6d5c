package sendqueue

import (
	"context"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/ladder"
)

// Batch is what has one answer.
type Batch struct {
	// Publications are the Outbox's until the broker has them.
	Publications []*broker.Publication
	// Done is called once, when the last of them is answered, on the goroutine of the
	// Outbox, which it must not block.
	Done func(Answer)
	// Refused is how often they were refused before: the spool takes what was refused
	// twice.
	Refused int
	// Before, when not nil, is called before each try, may block as Publish of the session
	// does, and sees to delays. Its error is the answer.
	Before func(context.Context, broker.Session) error
	// Pave has the Outbox see to delays although there is a Before.
	Pave bool
	// NoSpool keeps the publications out of the spool, because they are useless when they are late.
	NoSpool bool
}

// Answer is what has become of a Batch.
type Answer struct {
	// Err is nil when each publication is in a queue of the broker, or in the spool. Else
	// it is the first error there was.
	Err error
	// Errs has an error or nil for each of the publications, unless Err is nil.
	Errs []error
	// Tries is how often one of them was handed to the broker, at most.
	Tries int
	// Release is not nil when some of them are in the spool. They are held back there
	// until it is called, once: with true when the broker may have them, and with false
	// when not, as the delivery that they are copies of comes again. A process that dies
	// before leaves them to be published. It does not block.
	Release func(keep bool)
}

// batch is a Batch until it is answered.
type batch struct {
	Batch
	entries []entry
	open    int // not answered
	answer  Answer
	spooled bool
	unwatch func() bool // ends the watch over the context
}

// Put publishes what belongs together. It blocks while the window is full; an error says
// that nothing was or will be published, and Done is not called. ctx is that of the
// publications, too, until they are answered.
func (o *Outbox) Put(ctx context.Context, with Batch) error {
	if err := o.enter(ctx); err != nil {
		return err
	}
	b := &batch{Batch: with, entries: make([]entry, len(with.Publications)), open: len(with.Publications)}
	for i, p := range with.Publications {
		e := &b.entries[i]
		e.pub, e.batch, e.nth, e.refused = p, b, i, with.Refused
		if with.NoSpool {
			e.stored = unstorable
		}
		e.heard = func(err error) { o.box.post(func() { o.heard(e, err) }) }
		if queue, delayed := ladder.Delayed(p); delayed && (with.Before == nil || with.Pave) {
			e.delayed = queue
		}
	}
	if ctx.Done() != nil {
		b.unwatch = context.AfterFunc(ctx, func() { o.box.post(func() { o.cancel(b, ctx.Err()) }) })
	}
	if !o.box.post(func() { o.add(b) }) {
		o.leave(b)
		return o.o.ErrClosed
	}
	return nil
}

// enter waits for room in the window.
func (o *Outbox) enter(ctx context.Context) error {
	select {
	case <-o.closing:
		return o.o.ErrClosed
	default:
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("not published: %w", err)
	}
	if o.slots == nil {
		return nil
	}
	select {
	case o.slots <- struct{}{}:
		return nil
	default:
	}
	return o.enterLater(ctx)
}

func (o *Outbox) enterLater(ctx context.Context) error {
	look := time.NewTicker(pollEvery)
	defer look.Stop()
	for {
		select {
		case o.slots <- struct{}{}:
			return nil
		case <-o.closing:
			return o.o.ErrClosed
		case <-ctx.Done():
			return fmt.Errorf("not published: the window of %d is full: %w", o.o.Window, ctx.Err())
		case <-look.C:
			if reason, since := o.Blocked(); o.o.FailBlocked && !since.IsZero() {
				return fmt.Errorf("not published: %w: %s", o.o.ErrBlocked, reason)
			}
		}
	}
}

// leave is the end of what enter began.
func (o *Outbox) leave(b *batch) {
	if b.unwatch != nil {
		b.unwatch()
	}
	if o.slots != nil {
		<-o.slots
	}
}

func (o *Outbox) add(b *batch) {
	if o.o.FailBlocked || !o.book.link.blocked.IsZero() {
		o.ask()
	}
	now := time.Now()
	for i := range b.entries {
		o.counts.open.Add(1)
		o.book.add(&b.entries[i], now)
	}
}

func (o *Outbox) cancel(b *batch, cause error) {
	o.ask() // for the error to say it
	for i := range b.entries {
		o.book.cancel(&b.entries[i], cause)
	}
}

// answer notes what has become of e, and tells it when that was the last one.
func (o *Outbox) answer(e *entry, err error) {
	o.counts.open.Add(-1)
	b := e.batch
	b.open--
	b.answer.Tries = max(b.answer.Tries, e.tries)
	b.spooled = b.spooled || e.stored == held
	if err != nil {
		if b.answer.Err == nil {
			b.answer.Err, b.answer.Errs = err, make([]error, len(b.entries))
		}
		b.answer.Errs[e.nth] = err
	}
	if b.open > 0 {
		return
	}
	if b.spooled {
		b.answer.Release = func(keep bool) { o.box.post(func() { o.release(b, keep) }) }
	}
	o.leave(b)
	b.Done(b.answer)
}

func (o *Outbox) release(b *batch, keep bool) {
	for i := range b.entries {
		o.book.released(&b.entries[i], keep)
	}
}
