package actors

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/agext/levenshtein"

	"github.com/magne-actors/magne-actors/internal/control/fleet"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// schedules are those that a System was given. Those of its worker processes are with their pools.
type schedules struct {
	given atomic.Pointer[timetable]
}

// timetable is schedules that were checked. It is never changed.
type timetable struct {
	list  []task.Schedule // with their names and queues
	defs  fleet.Definitions
	tasks []string // of the worker program that it is from
}

// SetSchedules replaces Options.Schedules. If one is wrong, nothing is changed.
func (f *Fleet) SetSchedules(list []task.Schedule) error {
	t, err := newTimetable(list, f.system.pools.all())
	if err != nil {
		return fmt.Errorf("actors: %w", err)
	}
	f.adopt(&f.schedules.given, t)
	for _, p := range f.system.pools.all() {
		f.schedules.doubt(p)
	}
	return nil
}

// Prepare implements process.Scheduler. The worker that has started last speaks for its pool.
func (in instance) Prepare(pool string, tasks []string, list []task.Schedule) (adopt func(), err error) {
	p, err := in.system.pools.find(pool)
	if err != nil {
		return nil, err
	}
	for i := range list {
		list[i].Queue = cmp.Or(list[i].Queue, p.Queue.Name)
	}
	t, err := newTimetable(list, in.system.pools.all())
	if err != nil {
		return nil, err
	}
	t.tasks = tasks
	return func() {
		if old := in.adopt(&p.declared, t); old == nil || !slices.Equal(old.tasks, tasks) {
			in.schedules.doubt(p)
		}
	}, t.unknownTo(p, tasks)
}

// adopt has the fleet told of other schedules. A burst has none: it is to empty its queues.
func (f *Fleet) adopt(in *atomic.Pointer[timetable], t *timetable) (old *timetable) {
	if f.system.opts.Burst != nil {
		return nil
	}
	if old = in.Swap(t); len(t.list) > 0 {
		f.join()
	}
	if old == nil || !reflect.DeepEqual(old.defs, t.defs) {
		f.member.Changed()
	}
	return old
}

// doubt says now, and not at 02:30, that the program of a pool lacks the task of a given schedule.
func (s *schedules) doubt(p *pool) {
	if given, program := s.given.Load(), p.declared.Load(); given != nil && program != nil {
		if err := given.unknownTo(p, program.tasks); err != nil {
			p.log.Error("the tasks of a schedule will be dead letters", "err", err)
		}
	}
}

// offered is all schedules. Of two with one name the given one counts, so that who runs a
// program has the last word.
func (s *schedules) offered(pools []*pool) fleet.Definitions {
	all := fleet.Definitions{}
	add := func(t *timetable) {
		if t != nil {
			maps.Copy(all, t.defs)
		}
	}
	for _, p := range pools {
		add(p.declared.Load())
	}
	add(s.given.Load())
	return all
}

func newTimetable(list []task.Schedule, pools []*pool) (*timetable, error) {
	t, errs := &timetable{defs: fleet.Definitions{}}, []error{}
	for _, s := range list {
		s.Name = cmp.Or(s.Name, s.Task)
		if _, twice := t.defs[s.Name]; twice {
			errs = append(errs, fmt.Errorf("two schedules are called %q: give one of them another name", s.Name))
		}
		codecName, err := aim(&s, pools)
		if err == nil {
			t.defs[s.Name], err = fleet.Define(s, codecName)
		}
		t.list, errs = append(t.list, s), append(errs, err)
	}
	return t, errors.Join(errs...)
}

// unknownTo names the schedules that send a pool a task which its program has not. One that names
// no task may have any.
func (t *timetable) unknownTo(p *pool, tasks []string) error {
	var errs []error
	for _, s := range t.list {
		if s.Queue == p.Queue.Name && len(tasks) > 0 && !slices.Contains(tasks, s.Task) {
			near := slices.MinFunc(tasks, func(a, b string) int {
				return levenshtein.Distance(a, s.Task, nil) - levenshtein.Distance(b, s.Task, nil)
			})
			errs = append(errs, fmt.Errorf("schedule %q: the worker has no task %q; the nearest is %q", s.Name, s.Task, near))
		}
	}
	return errors.Join(errs...)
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
