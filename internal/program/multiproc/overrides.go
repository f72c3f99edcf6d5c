package multiproc

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/supervisor"
)

// overrides remembers the operator commands that a replica's pools have carried out, so that they can
// be replayed after a restart. It keeps the latest command of each verb.
type overrides struct {
	mu  sync.Mutex
	all map[string][]override // by pool
}

type override struct {
	control.Command
	done time.Time
}

// note stores a command, replacing the previous one with the same verb.
func (s *overrides) note(c control.Command) {
	o := override{c, time.Now()}
	s.forget(o.On, func(old override) bool { return old.Verb == o.Verb || old.Verb == "pause" && o.Verb == "resume" })
	s.mu.Lock()
	defer s.mu.Unlock()
	switch o.Verb {
	case "resume": // nothing to store, because a new process starts unpaused
	case "pause": // replay it first, because the pool takes jobs until it is paused
		s.all[o.On] = slices.Concat([]override{o}, s.all[o.On])
	default:
		s.all[o.On] = slices.Concat(s.all[o.On], []override{o})
	}
}

// forget removes the pool's commands for which over returns true.
func (s *overrides) forget(pool string, over func(override) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if left := slices.DeleteFunc(slices.Clone(s.all[pool]), over); len(left) > 0 {
		s.all[pool] = left
	} else {
		delete(s.all, pool)
	}
}

// reloaded forgets the commands that a reload has superseded. A paused pool stays paused.
func (s *overrides) reloaded(changes []control.Change, began time.Time) {
	for _, c := range changes {
		s.forget(c.Pool, func(o override) bool {
			if o.done.After(began) && c.Action != "remove" { // it has waited for the reload
				return false
			}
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

// replay sends the stored commands to the replica's new process.
func (m *replica) replay(ctx context.Context) error {
	m.overrides.mu.Lock()
	all := maps.Clone(m.overrides.all)
	m.overrides.mu.Unlock()
	for _, pool := range slices.Sorted(maps.Keys(all)) {
		var errs []error
		for _, o := range all[pool] {
			_, err := m.client.Do(ctx, o.Command)
			errs = append(errs, err)
		}
		err := translate(errors.Join(errs...))
		switch {
		case errors.Is(err, supervisor.ErrNotFound): // the pool is no longer configured
			m.overrides.forget(pool, func(override) bool { return true })
		case err != nil:
			return err
		default:
			m.g.log.Info("restored the operator's settings for a pool after the replica restarted", "copy", m.number, "pool", pool, "paused", all[pool][0].Verb == "pause")
		}
	}
	return nil
}
