package messages

import (
	"context"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file selects the delayed messages that the ids of a command mean. It asks the job store about many at once.

// foundMessage is a delayed message that has a searched id.
type foundMessage struct {
	remove   removeFunc
	delivery *broker.Delivery
	message  *DelayedMessage
	ids      []string // the searched ids that select it
}

// addIfSearched adds a message to s.found if a searched id selects it, and it has not been visited yet. It calls
// matchFound when there are enough of them, or when the store's answer may end the scan.
func (s *DelayedScan) addIfSearched(ctx context.Context, f foundMessage) error {
	search := s.client.search
	m := f.message
	if f.ids = search.selecting(m.ID, m.Alias); f.ids == nil {
		return nil
	}
	switch key := m.identity(f.delivery); {
	case !s.repeats:
		s.visited[key]++
	case s.visited[key] > 0:
		s.visited[key]--
		return nil
	}
	s.found = append(s.found, f)
	s.foundBytes += len(f.delivery.Body)
	mayEnd := len(s.found) >= len(search.unconfirmed) && slices.ContainsFunc(f.ids, search.isUnconfirmed)
	if mayEnd || len(s.found) == jobsPerBatch || s.foundBytes > batchBytes {
		return s.matchFound(ctx)
	}
	return nil
}

// matchFound sets the State of the messages in s.found and visits them. It notes which are those of their ids' jobs.
func (s *DelayedScan) matchFound(ctx context.Context) error {
	batch := s.found
	s.found = nil
	s.foundBytes = 0
	listed := make([]jobrecord.Message, len(batch))
	for i, f := range batch {
		listed[i] = f.message.listed(f.delivery)
	}
	relations, states := s.client.relate(ctx, s.statuses, listed, listed)
	search := s.client.search
	for i, f := range batch {
		m := f.message
		m.setState(states[i], time.Now())
		if s.skipsObsolete && m.isObsolete() {
			s.obsolete++
			continue
		}
		for _, id := range f.ids {
			delete(s.unmatched, id)
			if relations[i].BelongsToJob() && !m.isObsolete() && search.hasOneMessage(id, m.ID) {
				delete(search.unconfirmed, id)
			}
		}
		if err := s.match(f.remove, f.delivery, m); err != nil {
			return err
		}
	}
	return nil
}
