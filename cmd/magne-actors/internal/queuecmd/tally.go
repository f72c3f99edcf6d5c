package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/admin/topology"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
	"github.com/magne-actors/magne-actors/internal/spool"
)

// tally counts the results of publishing and shows the progress: as a bar on a terminal, and
// otherwise as periodic lines.
type tally struct {
	out   io.Writer
	bar   *progressbar.ProgressBar // nil if out is not a terminal
	total int                      // -1 if unknown

	mu      sync.Mutex
	counts  published
	err     error  // the first failure of a message that was sent
	unsent  error  // the first reason why a message was not sent
	stalled string // after a stall, what no longer happens to messages: "accepted" or "confirmed"
	shown   time.Time
}

func newTally(out io.Writer, total int) *tally {
	t := &tally{out: out, total: total, shown: time.Now()}
	if term.IsTerminal(out) && total != 1 {
		t.bar = progressbar.NewOptions(total, progressbar.OptionSetWriter(out), progressbar.OptionSetDescription("publishing"),
			progressbar.OptionShowCount(), progressbar.OptionShowIts(), progressbar.OptionThrottle(100*time.Millisecond), progressbar.OptionClearOnFinish())
	}
	return t
}

// record counts the result of the message with a number. The send queue calls it, in any order.
func (t *tally) record(number int, a sendqueue.Result) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a.Err != nil {
		t.counts.firstFailed = min(cmp.Or(t.counts.firstFailed, number), number)
	}
	if errors.Is(a.Err, sendqueue.ErrStalled) && t.stalled == "" {
		t.stalled = "confirmed"
	}
	switch err := a.Err; {
	case err == nil && a.Release == nil:
		t.counts.Confirmed++
	case err == nil:
		a.Release(true)
		t.counts.Spooled++
	case errors.Is(err, broker.ErrUnroutable):
		t.counts.Unroutable++
	case errors.Is(err, broker.ErrRefused), errors.Is(err, broker.ErrTooLarge), errors.Is(err, spool.ErrFull):
		t.counts.Refused++
	case errors.Is(err, broker.ErrUnknown), errors.Is(err, sendqueue.ErrSpool):
		t.counts.Unknown++
	default:
		t.unsent = cmp.Or(t.unsent, err)
		if t.stalled != "" {
			t.stalled = "accepted"
		}
		return
	}
	t.err = cmp.Or(t.err, a.Err)
	t.show()
}

// failed reports whether a message could not be sent, which ends publishing.
func (t *tally) failed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.unsent != nil
}

func (t *tally) show() {
	if t.bar != nil {
		_ = t.bar.Add(1) // a bar that cannot be drawn must not stop the work
		return
	}
	if now := time.Now(); now.Sub(t.shown) >= term.PlainEvery {
		t.shown = now
		of := ""
		if t.total >= 0 {
			of = fmt.Sprintf(" of %d", t.total)
		}
		fmt.Fprintf(t.out, "published %d%s\n", t.counts.Confirmed, of)
	}
}

// end returns the counts, the first failure of a sent message, and the first reason why a message was
// not sent. Call it after all results have arrived.
func (t *tally) end() (counts published, first, unsent error) {
	if t.bar != nil {
		_ = t.bar.Finish()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.counts, t.err, t.unsent
}

// failure returns the command's error with its exit status and advice. sent is the error that stopped
// sending, and first is the first failure that the broker reported.
func (p *published) failure(sent, first error) error {
	said := fmt.Sprintf("%d unroutable, %d refused, %d unknown", p.Unroutable, p.Refused, p.Unknown)
	switch {
	case errors.Is(first, broker.ErrForbidden) && p.Due != nil:
		return exit.Failed(exit.CodeError, fmt.Errorf("%s: %w", said, first),
			"delaying jobs needs write permission on the delay exchanges, ^magne\\.v1\\.delay\\.: `magne-actors topology permissions`")
	case errors.Is(first, broker.ErrForbidden):
		return exit.Failed(exit.CodeError, fmt.Errorf("%s: %w", said, first), "the user needs write permission on that exchange: `magne-actors topology permissions`; "+
			"a producer\n  that may not use the default exchange, amq.default, publishes with --exchange %s", topology.EntryExchange)
	case errors.Is(sent, errIncomplete):
		return exit.Failed(exit.CodeTemporary, fmt.Errorf("stopped after %d confirmed, %s: %w", p.Confirmed, said, sent),
			"when the broker is reachable again, send the jobs from number %d on", cmp.Or(p.firstFailed, p.Confirmed+p.Spooled+1))
	case p.Unroutable > 0 && p.Due != nil && errors.Is(first, broker.ErrTopology):
		return exit.Failed(exit.CodeError, fmt.Errorf("%s: %w", said, first),
			"the delay queues for this delay are not declared, and this user may not declare them: as a user who may, run `magne-actors topology apply --delays`")
	case p.Unroutable > 0:
		return exit.Failed(exit.CodeError, fmt.Errorf("%s: %w", said, first),
			"no queue received them: check the name, or start `magne-actors run` to declare the pools' queues. For the exchange "+topology.EntryExchange+"\n  run `magne-actors topology apply` to bind the queue, and again after the queue was deleted")
	case errors.Is(sent, errStalled):
		return exit.Failed(exit.CodeTemporary, fmt.Errorf("stopped after %d confirmed, %s: %w", p.Confirmed, said, sent),
			"`magne-actors status` says why the broker accepts no messages, and what to do; the confirmed messages are in the queue")
	case errors.Is(first, spool.ErrFull):
		return exit.Failed(exit.CodeTemporary, fmt.Errorf("%s: %w", said, first),
			"neither the broker nor the spool accepted them: run `magne-actors spool flush` when the broker accepts messages,\n  raise broker.spool.max_bytes, or free space on the disk of the spool's directory")
	case errors.Is(first, sendqueue.ErrSpool):
		return exit.Failed(exit.CodeTemporary, fmt.Errorf("%s: %w", said, first),
			"neither the broker nor the spool accepted them: check the spool's directory and its disk, or the broker, and try again")
	case errors.Is(first, broker.ErrTooLarge):
		return exit.Failed(exit.CodeError, fmt.Errorf("%s: %w", said, first),
			"send a reference to the data instead of the data, or raise max_message_size in rabbitmq.conf")
	case p.Refused+p.Unknown > 0:
		if first == nil {
			first = broker.ErrUnknown
		}
		return exit.Failed(exit.CodeTemporary, fmt.Errorf("%s: %w", said, first), "the queue may be full or the connection was lost: try again")
	case errors.Is(sent, context.Canceled):
		return exit.Failed(exit.CodeError, fmt.Errorf("interrupted after %d", p.Confirmed), "the confirmed messages are in the queue")
	}
	return sent
}
