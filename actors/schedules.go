package actors

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/magne-actors/magne-actors/internal/control/fleet"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// schedules are those that a System was given. Those of its worker processes are with their pools.
type schedules struct {
	given atomic.Pointer[fleet.Definitions]
}

// SetSchedules replaces Options.Schedules. If one is wrong, nothing is changed.
func (f *Fleet) SetSchedules(list []task.Schedule) error {
	if err := f.offer(&f.schedules.given, list, f.system.pools.all()); err != nil {
		return fmt.Errorf("actors: %w", err)
	}
	return nil
}

// offer checks schedules for the tasks of these pools, and has the fleet told of them.
func (f *Fleet) offer(in *atomic.Pointer[fleet.Definitions], list []task.Schedule, pools []*pool) error {
	defs, errs := fleet.Definitions{}, []error{}
	for _, s := range list {
		s.Name = cmp.Or(s.Name, s.Task)
		if _, twice := defs[s.Name]; twice {
			errs = append(errs, fmt.Errorf("two schedules are called %q: give one of them another name", s.Name))
		}
		codecName, err := aim(&s, pools)
		if err == nil {
			defs[s.Name], err = fleet.Define(s, codecName)
		}
		errs = append(errs, err)
	}
	// A burst is to empty its queues, and not to fill them.
	if err := errors.Join(errs...); err != nil || f.system.opts.Burst != nil {
		return err
	}
	if in.Store(&defs); len(defs) > 0 {
		f.join()
	}
	f.member.Changed()
	return nil
}

// aim gives a schedule without a queue that of the pool with its task, and returns the codec
// that the queue is read with.
func aim(s *task.Schedule, pools []*pool) (codecName string, err error) {
	pools = slices.DeleteFunc(slices.Clone(pools), func(p *pool) bool {
		if s.Queue != "" {
			return p.Queue.Name != s.Queue
		}
		return p.Forward != "" || p.Mux != nil && !p.Mux.Has(s.Task)
	})
	switch {
	case s.Queue == "" && len(pools) != 1:
		return "", fmt.Errorf("schedule %q: %d pools may have the task %q: name its queue", s.Name, len(pools), s.Task)
	case len(pools) == 0:
		return codec.JSON{}.Name(), nil
	}
	s.Queue = pools[0].Queue.Name
	return pools[0].Codec.Name(), nil
}

// offered is all schedules. Of two with one name the given one counts, so that who runs a
// program has the last word.
func (s *schedules) offered(pools []*pool) fleet.Definitions {
	all := fleet.Definitions{}
	add := func(defs *fleet.Definitions) {
		if defs != nil {
			maps.Copy(all, *defs)
		}
	}
	for _, p := range pools {
		add(p.declared.Load())
	}
	add(s.given.Load())
	return all
}
