package messages

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/eventmark"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// This file selects dead letters for all operations. One id can have several of them, for example after a corrected
// job has failed too. It then means those of the job that its status shows.

// deadLetter is a dead letter that matches the filter of a scan.
type deadLetter struct {
	*broker.Delivery
	letter    *dlq.Letter
	described jobrecord.Message  // set only in a search by id, and by a replay
	relation  jobrecord.Relation // likewise
}

// describe describes the dead letter as a message of the queue that it came from. An event has no record.
func (l *deadLetter) describe(deadQueue string) {
	queue := l.letter.Queue
	if work, ok := strings.CutPrefix(deadQueue, amqp.DeadQueue("")); ok {
		queue = cmp.Or(queue, work)
	}
	l.described = dlq.Describe(l.Delivery, queue)
	if eventmark.Of(l.Headers) != nil || dlq.IsNoJob(l.Delivery) {
		l.described.ID = ""
	}
}

// isSameJob reports whether two dead letters would run the same job.
func (l *deadLetter) isSameJob(other *deadLetter) bool {
	a := &l.described
	b := &other.described
	sameArguments := a.Digest == b.Digest && (a.Digest != 0 || bytes.Equal(l.Body, other.Body))
	return a.ID == b.ID && a.Queue == b.Queue && a.Revision == b.Revision && sameArguments
}

// idLetters are the dead letters that one searched id selects, in the order of their queue.
type idLetters struct {
	id    string
	own   []*deadLetter // those of the job that the id's status shows
	other []*deadLetter
}

// meant returns the dead letters of the id's job. If that has none, the id can only mean the others.
func (g *idLetters) meant() []*deadLetter {
	if len(g.own) > 0 {
		return g.own
	}
	return g.other
}

// areOneJob reports whether all dead letters would run the same job.
func areOneJob(all []*deadLetter) bool {
	return !slices.ContainsFunc(all, func(l *deadLetter) bool { return !l.isSameJob(all[0]) })
}

var errAmbiguous = errors.New("has dead letters of different jobs")

// ambiguous returns the error for an id that does not say which of its dead letters is meant.
func (g *idLetters) ambiguous(r *records) error {
	err := fmt.Errorf("the id %q %w", g.id, errAmbiguous)
	advice := "`magne-actors dlq show POOL ID` shows the key of each; use a key in place of the id"
	if g.meant()[0].relation == unchecked {
		err = fmt.Errorf("%w, and it is unknown which of them is its current job: %w", err, r.silence())
		advice = "run the command again when an instance answers, or choose one: " + advice
	}
	return exit.Failed(exit.CodeError, err, "%s", advice)
}

// deadScan is a scan that visits the dead letters which a filter selects.
type deadScan struct {
	queue  string
	filter *dlq.Filter

	// choose returns the dead letters to visit in a search by id. It is called after the scan, and gets every searched
	// id. complete is false if the scan may have missed dead letters.
	choose func(all []*idLetters, complete bool) ([]*deadLetter, error)
	visit  func(*amqp.Taking, *deadLetter) error // like a visitFunc
	finish finishFunc                            // may be nil
	show   func(seen, ready int)                 // reports the progress; may be nil

	removes  bool     // visit may ack messages
	readsAll bool     // a search by id does not end early
	streams  bool     // in a long queue, the first dead letter of an id's job is visited at once, without choose
	records  *records // if nil, a search by id opens its own

	client    *Client
	letters   []*deadLetter   // those that a search by id has found
	found     map[string]int  // how many of those each id selects
	visited   map[string]bool // the ids whose dead letters have been visited during the scan
	unrelated int             // how many at the end of letters have no relation yet
	others    int             // the result: how many were not chosen, although their id had another one that was
}

// run scans the queue.
func (s *deadScan) run(ctx context.Context, c *Client) (Scan, error) {
	s.client = c
	s.found = map[string]int{}
	s.visited = map[string]bool{}
	if len(s.filter.IDs) > 0 && s.records == nil {
		s.records = c.openRecordsFor(ctx, s.queue)
		defer func() { _ = s.records.close(ctx) }() // a failure leaves the relations unchecked
	}
	c.searchFor(ctx, s.records, s.filter.IDs)
	rest := *s.filter
	rest.IDs = nil
	seen := 0
	return c.scan(ctx, s.queue, func(t *amqp.Taking, d *broker.Delivery, l *dlq.Letter) error {
		seen++
		if s.show != nil {
			defer s.show(seen, t.Ready)
		}
		switch {
		case !rest.Match(l), c.search != nil && c.search.selecting(l.Names()...) == nil:
			t.Pass(d.Tag)
			return nil
		case c.search == nil:
			return s.visit(t, &deadLetter{Delivery: d, letter: l})
		}
		return s.hold(ctx, t, &deadLetter{Delivery: d, letter: l})
	}, func(t *amqp.Taking, err error) error {
		if err == nil && c.search != nil {
			err = s.visitChosen(ctx, t)
		}
		if s.finish != nil {
			return s.finish(t, err)
		}
		return err
	})
}

// hold keeps a dead letter until it is known whether its id means it.
func (s *deadScan) hold(ctx context.Context, t *amqp.Taking, l *deadLetter) error {
	search := s.client.search
	ids := search.selecting(l.letter.Names()...)
	if len(ids) == 1 && s.visited[ids[0]] {
		s.others++
		t.Pass(l.Tag)
		return nil
	}
	for _, id := range ids {
		s.found[id]++
	}
	if !s.removes {
		t.Pass(l.Tag)
	}
	l.describe(s.queue)
	s.letters = append(s.letters, l)
	s.unrelated++
	search.noteFound(l.letter.Names()...)
	mayEnd := search.foundAll() && !s.readsAll && t.Ready > readsAllUpTo && s.unrelated >= len(search.unconfirmed)
	isFull := s.unrelated == jobsPerBatch
	if mayEnd || isFull {
		s.relate(ctx)
	}
	if isFull && s.streams && t.Ready > readsAllUpTo {
		return s.visitConfirmed(t)
	}
	return nil
}

// visitConfirmed visits the dead letters of the latest batch that a search for their id alone would end at. A search
// for many ids would otherwise keep all their messages in memory.
func (s *deadScan) visitConfirmed(t *amqp.Taking) error {
	search := s.client.search
	first := len(s.letters) - jobsPerBatch
	batch := slices.Clone(s.letters[first:])
	s.letters = slices.Delete(s.letters, first, len(s.letters))
	for _, l := range batch {
		ids := search.selecting(l.letter.Names()...)
		if len(ids) > 1 || s.found[ids[0]] > 1 || l.relation != jobrecord.OwnJob || search.hasMovedOn(ids[0], l.letter.ID) {
			s.letters = append(s.letters, l)
			continue
		}
		s.visited[ids[0]] = true
		if err := s.visit(t, l); err != nil {
			return err
		}
	}
	return nil
}

// relate asks the store about the latest dead letters.
func (s *deadScan) relate(ctx context.Context) {
	batch := s.letters[len(s.letters)-s.unrelated:]
	s.unrelated = 0
	described := make([]jobrecord.Message, len(batch))
	for i, l := range batch {
		described[i] = l.described
	}
	relations, _ := s.client.relate(ctx, s.records, described, nil)
	search := s.client.search
	for i, l := range batch {
		l.relation = relations[i]
		l.letter.Obsolete = l.relation == jobrecord.OtherJob
		for _, id := range search.selecting(l.letter.Names()...) {
			// The original of an edited dead letter may follow, for example after an import.
			isJob := l.relation == jobrecord.OwnJob && !search.hasMovedOn(id, l.letter.ID)
			if !s.readsAll && (isJob || id == l.letter.Key) {
				delete(search.unconfirmed, id)
			}
		}
	}
}

func (s *deadScan) visitChosen(ctx context.Context, t *amqp.Taking) error {
	s.relate(ctx)
	ids := slices.DeleteFunc(slices.Clone(s.filter.IDs), func(id string) bool { return s.visited[id] })
	groups := groupByID(s.client.search, ids, s.letters)
	chosen, err := s.choose(groups, !t.Shared && (t.Most >= t.Ready || s.client.brokerSearches()))
	if err != nil {
		return err
	}
	isChosen := map[*deadLetter]bool{}
	for _, l := range chosen {
		isChosen[l] = true
	}
	left := map[*deadLetter]bool{}
	for _, g := range groups {
		all := slices.Concat(g.own, g.other)
		if slices.ContainsFunc(all, func(l *deadLetter) bool { return isChosen[l] }) {
			for _, l := range all {
				left[l] = true
			}
		}
	}
	maps.DeleteFunc(left, func(l *deadLetter, _ bool) bool { return isChosen[l] })
	s.others += len(left)
	for _, l := range s.letters {
		if !isChosen[l] {
			t.Pass(l.Tag)
		}
	}
	for _, l := range chosen {
		if isChosen[l] && err == nil { // two ids can select the same one
			isChosen[l] = false
			err = s.visit(t, l)
		}
	}
	return err
}

// groupByID returns the dead letters of each id, in the order in which their first ones are in the queue.
func groupByID(search *idSearch, ids []string, letters []*deadLetter) (all []*idLetters) {
	byID := map[string]*idLetters{}
	group := func(id string) *idLetters {
		if byID[id] == nil {
			byID[id] = &idLetters{id: id}
			all = append(all, byID[id])
		}
		return byID[id]
	}
	for _, l := range letters {
		for _, id := range search.selecting(l.letter.Names()...) {
			g := group(id)
			if l.relation.BelongsToJob() && !search.hasMovedOn(id, l.letter.ID) {
				g.own = append(g.own, l)
			} else {
				g.other = append(g.other, l)
			}
		}
	}
	for _, id := range ids {
		group(id)
	}
	return all
}

// chooseMeant is a deadScan.choose for operations that take every dead letter which an id means.
func chooseMeant(all []*idLetters, _ bool) (chosen []*deadLetter, _ error) {
	for _, g := range all {
		chosen = append(chosen, g.meant()...)
	}
	return chosen, nil
}

// chooseKnown is like chooseMeant, but fails if only the job store could say which job an id means, and has not answered.
func (s *deadScan) chooseKnown(all []*idLetters, complete bool) ([]*deadLetter, error) {
	for _, g := range all {
		if meant := g.meant(); !areOneJob(meant) && meant[0].relation == unchecked {
			return nil, g.ambiguous(s.records)
		}
	}
	return chooseMeant(all, complete)
}
