package actors

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/magne-actors/magne-actors/internal/chans"
	"github.com/magne-actors/magne-actors/supervisor"
)

// poolList holds the pools of a System. Any goroutine may read it. A change replaces the whole list.
type poolList struct {
	list    atomic.Pointer[[]*pool]
	byName  atomic.Pointer[map[string]*pool]
	readers atomic.Pointer[map[string]*Pool]

	replaced *pool // see keepName; guarded by System.changes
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
	byName := make(map[string]*pool, len(list))
	if p := l.replaced; p != nil {
		byName[p.Name] = p
	}
	for _, p := range list {
		readers[p.Queue.Name] = new(p.Pool)
		byName[p.Name] = p
	}
	l.byName.Store(&byName)
	l.readers.Store(&readers)
	l.list.Store(&list)
}

// reader returns the last pool that has consumed a queue, or nil. Removed pools count, because a pool
// is briefly missing from the list while it is being replaced.
func (l *poolList) reader(queue string) *Pool { return (*l.readers.Load())[queue] }

func without(list []*pool, p *pool) []*pool {
	return slices.DeleteFunc(slices.Clone(list), func(q *pool) bool { return p == q })
}

// find finds a pool by its name, or by the id of its router or supervisor.
func (l *poolList) find(name string) (*pool, error) {
	bare := strings.TrimPrefix(strings.TrimPrefix(name, "router:"), "pool:")
	if byName := l.byName.Load(); byName != nil && (*byName)[bare] != nil {
		return (*byName)[bare], nil
	}
	return nil, fmt.Errorf("actors: pool %q: %w", name, supervisor.ErrNotFound)
}

// current returns the pool that has replaced p, or else p.
func (l *poolList) current(p *pool) *pool {
	if next, err := l.find(p.Name); err == nil {
		return next
	}
	return p
}

// keepName lets find return p after its removal, until a pool with that name is added or end is called.
func (l *poolList) keepName(p *pool) (end func()) {
	l.replaced = p
	return func() {
		l.replaced = nil
		l.put(l.all())
	}
}

// inFlight returns the number of unsettled deliveries of all pools.
func (l *poolList) inFlight() (n int64) {
	for _, p := range l.all() {
		n += p.inFlight()
	}
	return n
}

// noteReady closes ready when every pool is consuming or is paused on all instances. Such a pause can
// last for days, so it counts as ready. The broker actor calls noteReady whenever a pool enters one
// of the two states.
func (l *poolList) noteReady(ready chan struct{}) {
	idle := func(p *pool) bool {
		return p.health.consumer.Load().state != LiveConsuming && p.overrides.pauseOf(p) == nil
	}
	if !chans.IsClosed(ready) && !slices.ContainsFunc(l.all(), idle) {
		close(ready)
	}
}
