package queuecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/ladder"
)

// DelayQueues are the queues of the ladder from the longest delay to the shortest: a message
// that moves on during a look comes to one that was not looked at.
func DelayQueues() []string {
	var names []string
	for level := ladder.Levels - 1; level >= 0; level-- {
		for digit := 15; digit > 0; digit-- {
			names = append(names, ladder.DelayQueue(level, digit))
		}
	}
	return names
}

// delayedScan is a look at all of the ladder.
type delayedScan struct {
	br   *browser
	show *term.Progress

	// visit is called for what the filter means; what it does not ack goes back. It may
	// be nil, and so may end, which is called after each queue, before it goes back.
	filter *delayFilter
	visit  func(*amqp.Taking, *broker.Delivery, *waiting) error
	end    ending
	// again: visit may see a message twice. Then what is due first is looked at before all.
	again bool

	total         int // that wait at first
	seen, matched int
	kinds         kindCounts // of the matched messages
	limited       bool       // --limit has ended it
	shared        bool       // somebody else may have had some
	known         map[string]bool
}

// soon is how many messages are looked at first, where there are many more.
const soon = 10_000

// run looks at the messages that wait: at all of them, or at those that leave their queues
// first when there is a limit.
func (s *delayedScan) run(ctx context.Context) error {
	defer s.show.End()
	s.kinds = kindCounts{}
	limit := s.br.limit
	if s.br.wanted != nil && !s.br.limited {
		limit = noLimit
	}
	var waits []int
	for i, name := range DelayQueues() {
		counts, err := s.br.Admin.Queue(ctx, name)
		if errors.Is(err, amqp.ErrNoQueue) && i == 0 {
			return nil // nothing was ever delayed
		}
		if err != nil {
			return err
		}
		if s.br.picks() {
			return s.pass(ctx, nil)
		}
		waits = append(waits, counts.Ready)
		s.total += counts.Ready
	}
	if s.again && s.total > soon && (limit == noLimit || limit > soon) {
		if err := s.pass(ctx, shares(waits, soon)); err != nil || s.found() {
			return err
		}
		s.known = map[string]bool{}
		for _, id := range s.filter.ids {
			_, open := s.br.wanted[id]
			s.known[id] = !open
		}
		s.seen, s.limited, s.shared = 0, false, false
	}
	if limit == noLimit || s.total <= limit {
		return s.pass(ctx, nil)
	}
	err := s.pass(ctx, shares(waits, limit))
	if err == nil && s.limited {
		fmt.Fprintf(s.br.Env.Stderr, "looked at %d of some %d messages, those that leave their queues first: --limit looks at more\n", s.seen, s.total)
	}
	return err
}

// found reports whether ids were looked for, and are all found.
func (s *delayedScan) found() bool { return s.br.wanted != nil && len(s.br.wanted) == 0 }

// pass looks at each queue, at no more messages than its share. Without shares it looks at
// all.
func (s *delayedScan) pass(ctx context.Context, shares []int) error {
	br := *s.br
	for i, name := range DelayQueues() {
		if err := ctx.Err(); err != nil {
			return err
		}
		if br.limit, br.limited = noLimit, false; shares != nil {
			br.limit, br.limited = shares[i], true
		}
		got, err := br.scan(ctx, name, s.look, s.end)
		s.limited = s.limited || got.Limited
		s.shared = s.shared || got.Shared
		if err != nil || s.found() && !got.Searched {
			return err
		}
	}
	return nil
}

// shares divides a limit among queues with so many messages: what one does not need is for
// the others. Each has one at least, for what comes to it meanwhile.
func shares(waits []int, limit int) []int {
	order := make([]int, len(waits))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return waits[a] - waits[b] })
	all := make([]int, len(waits))
	for n, i := range order {
		fair := limit / (len(order) - n)
		all[i] = max(1, fair)
		limit -= min(waits[i], fair)
	}
	return all
}

func (s *delayedScan) look(t *amqp.Taking, d *broker.Delivery, l *dlq.Letter) error {
	s.seen++
	defer func() { s.show.Show(s.seen, max(s.total, s.seen), "%d fit", s.matched) }()
	w, ok := readWaiting(d, l)
	if !ok || !s.filter.match(&w) || s.known[w.ID] {
		return nil
	}
	s.matched++
	s.kinds[w.Kind]++
	if s.visit == nil {
		return nil
	}
	return s.visit(t, d, &w)
}

// verdict is the error of a command that has changed what fits.
func (s *delayedScan) verdict() error {
	if s.matched == 0 && !s.filter.empty() {
		return s.none()
	}
	return s.whole()
}

// whole is the error of a look that was to see all that waits, when it could not.
func (s *delayedScan) whole() error {
	if !s.shared || s.found() {
		return nil
	}
	return exit.Failed(exit.CodeError, errors.New("not all that waits was looked at: somebody else looks at it, too"), "try again when no other command does that")
}

// none is the error of a command that has found nothing although something was named.
func (s *delayedScan) none() error {
	switch {
	case s.limited:
		return exit.Failed(exit.CodeError, fmt.Errorf("no such message among the %d of some %d that were looked at", s.seen, s.total), "a higher --limit looks at more")
	case s.shared:
		return s.whole()
	}
	return exit.Failed(exit.CodeError, errors.New("no such message waits"), "it may be delivered by now; `magne-actors delayed list` shows what waits")
}
