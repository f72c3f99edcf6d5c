package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
	"github.com/magne-actors/magne-actors/internal/units"
)

// moveWindow is how many copies may wait for the broker's confirm.
const moveWindow = 256

// mover publishes copies, and does what is to be done after each confirm. It is for
// one goroutine, as the queue is from which the originals are removed.
type mover struct {
	outbox    *sendqueue.Queue
	pace      *pace
	confirmed func(tag uint64) error // called in the goroutine of publish and finish
	close     func()

	answers chan answer // from the outbox; its capacity is what may be open
	open    int         // without an answer
	done    int
	bad     int   // answered otherwise
	err     error // the first of these
}

type answer struct {
	tag uint64
	err error
}

// mover connects for publishing. close it.
func (br *browser) mover(ctx context.Context, p *pace, confirmed func(tag uint64) error) (*mover, error) {
	session, err := br.Dialer.Dial(ctx)
	if err != nil {
		return nil, connect.Unreachable(br.File, err)
	}
	m := &mover{outbox: sendqueue.New(sendqueue.Options{Once: true, StallTimeout: grace}), pace: p, confirmed: confirmed, answers: make(chan answer, moveWindow)}
	m.outbox.Use(session)
	m.close = func() {
		m.outbox.Close(br.ctx)
		_ = session.Close(br.ctx) // every confirm that matters is in
	}
	return m, nil
}

// publish hands over one copy when it is due, and does what the answers that have
// come ask for. After an error nothing more is to be published.
func (m *mover) publish(ctx context.Context, tag uint64, p *broker.Publication) error {
	if err := m.await(ctx); err != nil {
		return err
	}
	err := m.outbox.Put(context.WithoutCancel(ctx), sendqueue.Batch{
		Publications: []*broker.Publication{p},
		Done:         func(a sendqueue.Result) { m.answers <- answer{tag, a.Err} },
	})
	if err == nil {
		m.open++
	}
	return err
}

// await settles answers until the next copy is due and the window has room.
func (m *mover) await(ctx context.Context) error {
	timer := time.NewTimer(m.pace.next(time.Now()))
	defer timer.Stop()
	due := timer.C
	for due != nil || m.open == moveWindow {
		select {
		case <-due:
			due = nil
		case a := <-m.answers:
			m.settle(a)
		case <-ctx.Done():
			return ctx.Err()
		}
		if m.err != nil {
			return m.err
		}
	}
	return nil
}

func (m *mover) settle(a answer) {
	m.open--
	err := a.err
	if err == nil {
		if err = m.confirmed(a.tag); err == nil {
			m.done++
			return
		}
	}
	if m.bad++; m.err == nil {
		m.err = err
	}
}

// finish waits for the answers that are open, and returns the first error there was: that
// of an answer, or of publish, which is err.
func (m *mover) finish(err error) error {
	for m.open > 0 {
		m.settle(<-m.answers)
	}
	return cmp.Or(m.err, err)
}

// explainMove gives the error of a mover its exit status and a hint.
func explainMove(err error) error {
	switch {
	case errors.Is(err, amqp.ErrCannotRepublish):
		return explainUnread(err)
	case errors.Is(err, broker.ErrUnroutable):
		return exit.Failed(exit.CodeError, err, "there is no such queue: `magne-actors run` declares those of its pools, or check the name. What was not confirmed stays")
	case errors.Is(err, broker.ErrRefused), errors.Is(err, broker.ErrUnknown), errors.Is(err, amqp.ErrLost):
		return exit.Failed(exit.CodeTemporary, err, "the queue may be full or have no leader, or the connection was lost: try again. What was not confirmed stays, and may be there twice")
	case errors.Is(err, context.DeadlineExceeded):
		return exit.Failed(exit.CodeTemporary, errors.New("stopped, because --timeout is over"), "the same command goes on with the rest; --timeout gives it more time")
	}
	return explainLook(err)
}

// pace is how fast something may be done.
type pace struct {
	interval time.Duration // 0: as fast as possible
	due      time.Time
}

// next returns how long to wait before the next one. What is late is not caught up.
func (p *pace) next(now time.Time) time.Duration {
	if p.due.Before(now) {
		p.due = now
	}
	wait := p.due.Sub(now)
	p.due = p.due.Add(p.interval)
	return wait
}

// parsePace reads the value of --rate. "" means no limit.
func parsePace(text string) (*pace, error) {
	if text == "" {
		return &pace{}, nil
	}
	r, err := parseFlagRate(text)
	if err != nil {
		return nil, exit.UsageError(fmt.Errorf("--rate %q", text), "%v", err)
	}
	if !(r.Count > 0) || float64(r.Period)/r.Count > float64(units.Day) {
		return nil, exit.UsageError(fmt.Errorf("--rate %q", text), "write a rate of at least 1/d, as in 10/s, 600/m or 1000/d")
	}
	return &pace{interval: time.Duration(float64(r.Period) / r.Count)}, nil
}

// parseFlagRate accepts more than the configuration does: a count without a period is per second,
// and before /s, /m and /h the count may be any number, such as 1e3.
func parseFlagRate(text string) (units.Rate, error) {
	number, unit, given := strings.Cut(text, "/")
	if !given {
		unit = "s"
	}
	period, known := map[string]time.Duration{"s": time.Second, "m": time.Minute, "h": time.Hour}[unit]
	if count, err := strconv.ParseFloat(number, 64); err == nil && known {
		return units.Rate{Count: count, Period: period}, nil
	}
	return units.ParseRate(text)
}
