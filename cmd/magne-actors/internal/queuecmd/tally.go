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
	"github.com/magne-actors/magne-actors/internal/admin/topology"
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
	"github.com/magne-actors/magne-actors/internal/spool"
)

// tally counts what the broker answers to publications, and shows it: as a bar
// on a terminal, as a line now and then otherwise.
type tally struct {
	out   io.Writer
	bar   *progressbar.ProgressBar // nil where out is no terminal
	total int                      // -1: not known

	mu      sync.Mutex
	counts  published
	err     error  // the first that was not a confirm
	unsent  error  // why one was not published, the first of them
	stalled string // what the broker has ceased to do: "accepted", "confirmed"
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

// answer counts one answer; it is called by the outbox.
func (t *tally) answer(a sendqueue.Result) {
	t.mu.Lock()
	defer t.mu.Unlock()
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
		if t.unsent = cmp.Or(t.unsent, err); t.stalled != "" {
			t.stalled = "accepted"
		}
		return
	}
	t.err = cmp.Or(t.err, a.Err)
	t.show()
}

// failed reports whether nothing more can be published.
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

// end returns what was counted, the first answer that was not a confirm, and why some were
// not published. It is for when all are answered.
func (t *tally) end() (counts published, first, unsent error) {
	if t.bar != nil {
		_ = t.bar.Finish()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.counts, t.err, t.unsent
}

// failure is the error of a run that sent ended with and of which the broker's
// first complaint is given.
func (p *published) failure(sent, first error) error {
	said := fmt.Sprintf("%d unroutable, %d refused, %d unknown", p.Unroutable, p.Refused, p.Unknown)
	switch {
	case errors.Is(first, broker.ErrForbidden) && p.Due != nil:
		return exit.Failed(exit.CodeError, fmt.Errorf("%s: %w", said, first),
			"who delays tasks needs the permission write for the exchanges of the ladder, ^magne\\.v1\\.delay\\.: `magne-actors topology permissions`")
	case errors.Is(first, broker.ErrForbidden):
		return exit.Failed(exit.CodeError, fmt.Errorf("%s: %w", said, first), "the user needs the permission write for that exchange: `magne-actors topology permissions`; "+
			"a producer\n  that may not use the default exchange, amq.default, publishes with --exchange %s", topology.EntryExchange)
	case p.Unroutable > 0 && p.Due != nil && errors.Is(first, broker.ErrTopology):
		return exit.Failed(exit.CodeError, fmt.Errorf("%s: %w", said, first),
			"the exchanges and queues for delays are not declared, and this user may not declare them: have one do it who may, by `magne-actors publish --in 1s` or `magne-actors topology apply`")
	case p.Unroutable > 0:
		return exit.Failed(exit.CodeError, fmt.Errorf("%s: %w", said, first),
			"no queue got them: `magne-actors run` declares the queue of its pools, or check the name; to the exchange "+topology.EntryExchange+"\n  `magne-actors topology apply` binds it, again when it was deleted")
	case errors.Is(sent, errStalled):
		return exit.Failed(exit.CodeTemporary, fmt.Errorf("stopped after %d confirmed, %s: %w", p.Confirmed, said, sent),
			"ask the broker with `rabbitmqctl status`; what was confirmed is in the queue")
	case errors.Is(first, sendqueue.ErrSpool):
		return exit.Failed(exit.CodeTemporary, fmt.Errorf("%s: %w", said, first),
			"neither the broker nor the spool took them: see to the spool's directory and its disk, or to the broker, and try again")
	case errors.Is(first, broker.ErrTooLarge):
		return exit.Failed(exit.CodeError, fmt.Errorf("%s: %w", said, first),
			"send where the data is in place of the data, or have max_message_size raised in rabbitmq.conf")
	case p.Refused+p.Unknown > 0:
		if first == nil {
			first = broker.ErrUnknown
		}
		return exit.Failed(exit.CodeTemporary, fmt.Errorf("%s: %w", said, first), "the queue may be full or the connection was lost: try again")
	case errors.Is(sent, context.Canceled):
		return exit.Failed(exit.CodeError, fmt.Errorf("interrupted after %d", p.Confirmed), "what was confirmed is in the queue")
	}
	return sent
}
