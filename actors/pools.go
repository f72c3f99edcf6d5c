package actors

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/magne-actors/magne-actors/supervisor"
)

// poolList are the pools of a System. Anybody may read it, and who carries out a change
// puts another list in its place.
type poolList struct {
	list    atomic.Pointer[[]*pool]
	readers atomic.Pointer[map[string]*Pool]
}

func (l *poolList) all() []*pool {
	if list := l.list.Load(); list != nil {
		return *list
	}
	return nil
}

func (l *poolList) put(list []*pool) {
	readers := map[string]*Pool{}
	if old := l.readers.Load(); old != nil {
		maps.Copy(readers, *old)
	}
	for _, p := range list {
		readers[p.Queue.Name] = new(p.Pool)
	}
	l.readers.Store(&readers)
	l.list.Store(&list)
}

// reader is the last pool that has had a queue, or nil. Those that are gone count, since a pool
// that is replaced is in no list for a moment.
func (l *poolList) reader(queue string) *Pool { return (*l.readers.Load())[queue] }

func without(list []*pool, p *pool) []*pool {
	return slices.DeleteFunc(slices.Clone(list), func(q *pool) bool { return p == q })
}

// find finds a pool by its name, or by the id of its router or supervisor.
func (l *poolList) find(name string) (*pool, error) {
	bare := strings.TrimPrefix(strings.TrimPrefix(name, "router:"), "pool:")
	for _, p := range l.all() {
		if p.Name == bare {
			return p, nil
		}
	}
	return nil, fmt.Errorf("actors: pool %q: %w", name, supervisor.ErrNotFound)
}

// inFlight is how many deliveries they have.
func (l *poolList) inFlight() (n int64) {
	for _, p := range l.all() {
		n += p.inFlight()
	}
	return n
}

// areEmpty reports whether each pool has found its queue empty, or has given up: at the end
// of a burst the pools may also have ended because they are restarted.
func (l *poolList) areEmpty() bool {
	return !slices.ContainsFunc(l.all(), func(p *pool) bool { return !isDone(p.drained) && p.gaveUp.Load() == nil })
}

// noteReady closes ready when all consume or are paused on all instances, which may last for
// days. It is told of each of both, by the broker actor alone.
func (l *poolList) noteReady(ready chan struct{}) {
	idle := func(p *pool) bool { return p.live.Load().state != LiveConsuming && p.orders.pauseOf(p) == nil }
	if !isDone(ready) && !slices.ContainsFunc(l.all(), idle) {
		close(ready)
	}
}

// failures is why not all queues are empty at the end of a burst.
func (l *poolList) failures() error {
	var errs []error
	for _, p := range l.all() {
		if err := p.gaveUp.Load(); err != nil {
			errs = append(errs, *err)
		}
	}
	return errors.Join(errs...)
}
