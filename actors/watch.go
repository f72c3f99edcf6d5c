package actors

import (
	"slices"
	"sync/atomic"

	"github.com/magne-actors/magne-actors/supervisor"
)

// watchers holds the functions that are called for each event of a System.
type watchers struct {
	list atomic.Pointer[[]*func(supervisor.Event)]
}

// Watch calls f for each event from now on, like Options.Observe, until stop is called.
func (s *System) Watch(f func(supervisor.Event)) (stop func()) {
	s.watchers.change(func(list []*func(supervisor.Event)) []*func(supervisor.Event) { return append(list, &f) })
	return func() {
		s.watchers.change(func(list []*func(supervisor.Event)) []*func(supervisor.Event) {
			return slices.DeleteFunc(list, func(other *func(supervisor.Event)) bool { return other == &f })
		})
	}
}

// change replaces the list with a modified copy, so that tell can iterate without a lock.
func (w *watchers) change(to func([]*func(supervisor.Event)) []*func(supervisor.Event)) {
	for {
		old := w.list.Load()
		var list []*func(supervisor.Event)
		if old != nil {
			list = slices.Clone(*old)
		}
		if list = to(list); w.list.CompareAndSwap(old, &list) {
			return
		}
	}
}

func (w *watchers) tell(e supervisor.Event) {
	if list := w.list.Load(); list != nil {
		for _, f := range *list {
			(*f)(e)
		}
	}
}
