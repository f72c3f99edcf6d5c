package queuecmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/dlq"
)

// Desk does what the commands dlq and delayed do, for somebody without a terminal. Each call
// has a connection of its own, and blocks until it is done or ctx ends. What changes messages
// returns how many, also with an error.
type Desk struct{ Dialer amqp.Dialer }

// Letters names dead letters of one group.
type Letters struct {
	Queue, Work string // where they are, and whose they are
	Group       string
	ID          string // "": any
	Most        int    // how many somebody has agreed to: those that came since are left alone
}

// Delayed is a task that waits for its time.
type Delayed struct {
	ID, Task, Queue string
	Due             time.Time // zero if the message does not say
	Kind            DelayKind
	Attempt         int    // the attempt that it waits for
	Error           string // of its last failed attempt
}

// Look is how far a look went.
type Look struct {
	Partial bool   // there are more than were seen
	Warning string // about messages that could not be republished; "" if there are none
}

// deskLimit is how many letters of one queue a look sees: the broker keeps account of each.
const deskLimit = 250_000

// open connects for the time of do, and decodes into result what do prints.
func (k Desk) open(ctx context.Context, result any, do func(context.Context, *browser) error) error {
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	var out bytes.Buffer
	e := &term.Env{Stdout: &out, Stderr: io.Discard, Output: term.Choice{Word: "json"}}
	br := &browser{Broker: &connect.Broker{Env: e, Dialer: k.Dialer}}
	err := br.open(ctx, moveTimeout, do)
	if out.Len() > 0 {
		err = errors.Join(err, json.Unmarshal(out.Bytes(), result))
	}
	return err
}

// ReadDead shows see the letters of a queue. One that does not exist has none.
func (k Desk) ReadDead(ctx context.Context, queue string, see func(*broker.Delivery, *dlq.Letter)) (look Look, err error) {
	err = k.open(ctx, nil, func(ctx context.Context, br *browser) error {
		br.limit = deskLimit
		s, err := br.look(ctx, queue, see)
		if errors.Is(err, amqp.ErrNoQueue) {
			return nil
		}
		look = Look{Partial: s.Limited || s.whole() != nil}
		if s.Uncopied > 0 {
			look.Warning = uncopiedWarning(queue, s.Uncopied)
		}
		return err
	})
	return look, err
}

// choose has br see no other letters than these.
func (w Letters) choose(br *browser) (deadQueue, *dlq.Filter) {
	br.meant = func(_ *broker.Delivery, l *dlq.Letter) bool {
		meant := w.Most > 0 && l.Group == w.Group && (w.ID == "" || l.ID == w.ID)
		if meant {
			w.Most--
		}
		return meant
	}
	return deadQueue{Name: w.Queue, Work: w.Work}, &dlq.Filter{Groups: []string{w.Group}}
}

// Replay runs dead letters again, however often that was done before: a person has said so.
func (k Desk) Replay(ctx context.Context, which Letters) (int, error) {
	var out replayed
	err := k.open(ctx, &out, func(ctx context.Context, br *browser) error {
		q, filter := which.choose(br)
		flags := &replayFlags{filter: &filterFlags{Filter: *filter}}
		r := &replay{br: br, f: flags, q: q, out: replayed{To: map[string]int{}}, show: term.NewProgress(io.Discard, "")}
		return r.run(ctx, &pace{})
	})
	return out.Replayed, err
}

// Drop deletes dead letters.
func (k Desk) Drop(ctx context.Context, which Letters) (int, error) {
	var out dropped
	err := k.open(ctx, &out, func(ctx context.Context, br *browser) error {
		q, filter := which.choose(br)
		return br.drop(ctx, q, filter, true, false)
	})
	return out.Dropped, err
}

// Export writes dead letters as `dlq import` reads them.
func (k Desk) Export(ctx context.Context, which Letters, to io.Writer) (int, error) {
	var out exported
	err := k.open(ctx, nil, func(ctx context.Context, br *browser) (err error) {
		q, filter := which.choose(br)
		out, err = br.write(ctx, q, filter, to)
		return errors.Join(err, out.verdict())
	})
	return out.Exported, err
}

func (w *waiting) delayed() Delayed {
	d := Delayed{ID: w.ID, Task: w.Task, Queue: w.Queue, Kind: w.Kind, Attempt: w.Attempt, Error: w.Error}
	if w.Due != nil {
		d.Due = *w.Due
	}
	return d
}

// ReadDelayed shows see the tasks that `delayed list` would.
func (k Desk) ReadDelayed(ctx context.Context, see func(*broker.Delivery, Delayed)) (look Look, err error) {
	err = k.open(ctx, nil, func(ctx context.Context, br *browser) error {
		br.limit = lookLimit
		s := &delayedScan{br: br, filter: &delayFilter{}, show: term.NewProgress(io.Discard, "")}
		s.visit = eachOnce(func(d *broker.Delivery, w *waiting) { see(d, w.delayed()) })
		err := s.run(ctx)
		look.Partial = s.limited || s.shared
		return err
	})
	return look, err
}

// chooseDelayed has br see no other tasks than these.
func chooseDelayed(br *browser, tasks []Delayed) *changeFlags {
	left := map[Delayed]int{}
	for _, t := range tasks {
		left[t]++
	}
	br.meant = func(d *broker.Delivery, l *dlq.Letter) bool {
		w, _ := readWaiting(d, l)
		meant := left[w.delayed()] > 0
		if meant {
			left[w.delayed()]--
		}
		return meant
	}
	f := &changeFlags{filter: &delayFilter{}}
	if len(tasks) == 1 && !strings.HasPrefix(tasks[0].ID, "sha:") { // then the look ends with it
		f.filter.ids = []string{tasks[0].ID}
	}
	return f
}

// Cancel removes delayed tasks, as far as they still wait.
func (k Desk) Cancel(ctx context.Context, tasks []Delayed) (n int, err error) {
	err = k.open(ctx, &delayChange{Cancelled: &n}, func(ctx context.Context, br *browser) error {
		return br.cancelDelayed(ctx, chooseDelayed(br, tasks))
	})
	return n, err
}

// Reschedule gives delayed tasks another time, as far as they still wait.
func (k Desk) Reschedule(ctx context.Context, tasks []Delayed, due time.Time) (n int, err error) {
	err = k.open(ctx, &delayChange{Rescheduled: &n}, func(ctx context.Context, br *browser) error {
		return (&rescheduling{br: br, f: chooseDelayed(br, tasks), due: due.UTC()}).run(ctx)
	})
	return n, err
}
