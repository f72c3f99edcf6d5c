package multiproc

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/supervisor"
)

// standing are the orders about pools that a copy has carried out and its next process
// does not know of: the last of each verb.
type standing struct {
	mu  sync.Mutex
	all map[string][]control.Order // by pool
}

// note remembers an order in the place of the last one with the verb.
func (s *standing) note(o control.Order) {
	s.forget(o.On, func(old control.Order) bool { return old.Verb == o.Verb || old.Verb == "pause" && o.Verb == "resume" })
	s.mu.Lock()
	defer s.mu.Unlock()
	switch o.Verb {
	case "resume": // so is every new process
	case "pause": // first: until then the pool takes tasks
		s.all[o.On] = slices.Concat([]control.Order{o}, s.all[o.On])
	default:
		s.all[o.On] = slices.Concat(s.all[o.On], []control.Order{o})
	}
}

// forget drops the orders about a pool that are over.
func (s *standing) forget(pool string, over func(control.Order) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if left := slices.DeleteFunc(slices.Clone(s.all[pool]), over); len(left) > 0 {
		s.all[pool] = left
	} else {
		delete(s.all, pool)
	}
}

// reloaded forgets what a reload has set anew. A pool that is paused stays so.
func (s *standing) reloaded(changes []control.Change) {
	for _, c := range changes {
		s.forget(c.Pool, func(o control.Order) bool {
			switch c.Action {
			case "remove":
				return true
			case "restart", "scale", "roll":
				return o.Verb != "pause"
			}
			return o.Verb == c.Action
		})
	}
}

// repeat gives a new process the orders that the one before it has carried out.
func (m *member) repeat(ctx context.Context) error {
	m.standing.mu.Lock()
	all := maps.Clone(m.standing.all)
	m.standing.mu.Unlock()
	for _, pool := range slices.Sorted(maps.Keys(all)) {
		var errs []error
		for _, o := range all[pool] {
			_, err := m.client.Do(ctx, o)
			errs = append(errs, err)
		}
		err := translate(errors.Join(errs...))
		switch {
		case errors.Is(err, supervisor.ErrNotFound): // the pool is no longer configured
			m.standing.forget(pool, func(control.Order) bool { return true })
		case err != nil:
			return err
		default:
			m.g.log.Info("a pool is again as an operator has set it", "copy", m.number, "pool", pool, "paused", all[pool][0].Verb == "pause")
		}
	}
	return nil
}
