package pidbox

import (
	"cmp"
	"container/list"
	"slices"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/internal/delayqueue"
)

// Limits on how many revoked ids are kept, and for how long they are listed and passed on to other
// workers. They are Celery's defaults.
const (
	maxRevoked  = 50_000
	revokedTime = 3 * time.Hour
)

// revoked is the set of revoked task ids. The zero value is ready to use.
type revoked struct {
	most int           // replaces maxRevoked, unless it is 0
	keep time.Duration // replaces revokedTime, unless it is 0

	mu    sync.Mutex
	ids   map[string]*list.Element
	order list.List // the entries, oldest first
}

type entry struct {
	id string
	at time.Time
	// etaOnly is set for an id that had expired when it came from a file or from another node. Celery
	// would have forgotten it, but its task may still be waiting in the delay queues.
	etaOnly bool
}

// add adds ids to the set and returns their entries. It removes the oldest entries if the set is full.
// As in Celery, an old id stays while there is room, because its task may still be waiting for its ETA.
func (r *revoked) add(now time.Time, ids ...string) (added []entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range ids {
		e := entry{id: id, at: now}
		r.put(e)
		added = append(added, e)
	}
	r.trim()
	return added
}

// merge adds the entries of a file or of another node, and returns those that were not in the set.
func (r *revoked) merge(theirs []entry, now time.Time) (added []entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := r.list()
	for _, e := range theirs {
		e.etaOnly = r.hasExpired(e, now)
		known := r.ids[e.id] != nil
		if known && e.etaOnly || now.Sub(e.at) > delayqueue.MaxDelay {
			continue
		}
		all = append(all, e)
		if !known {
			added = append(added, e)
		}
	}
	slices.SortStableFunc(all, func(a, b entry) int { return a.at.Compare(b.at) })
	for _, e := range all {
		r.put(e)
	}
	r.trim()
	return added
}

func (r *revoked) hasExpired(e entry, now time.Time) bool {
	return now.Sub(e.at) >= cmp.Or(r.keep, revokedTime)
}

// put stores e as the newest entry.
func (r *revoked) put(e entry) {
	if r.ids == nil {
		r.ids = map[string]*list.Element{}
	}
	if old := r.ids[e.id]; old != nil {
		r.order.Remove(old)
	}
	r.ids[e.id] = r.order.PushBack(e)
}

func (r *revoked) trim() {
	for len(r.ids) > cmp.Or(r.most, maxRevoked) {
		e, _ := r.order.Remove(r.order.Front()).(entry)
		delete(r.ids, e.id)
	}
}

// covers reports whether id is revoked for a task with or without an ETA.
func (r *revoked) covers(id string, hasETA bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.ids[id]
	return e != nil && (hasETA || !e.Value.(entry).etaOnly) //nolint:forcetypeassert // the list holds only entry values
}

// since returns the ids that were added at or after t.
func (r *revoked) since(t time.Time) (ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for element := r.order.Back(); element != nil; element = element.Prev() {
		e, _ := element.Value.(entry)
		if e.at.Before(t) {
			break
		}
		ids = append(ids, e.id)
	}
	return ids
}

// everything returns all entries, oldest first.
func (r *revoked) everything() []entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.list()
}

// entries returns the entries that have not expired, oldest first.
func (r *revoked) entries(now time.Time) []entry {
	return slices.DeleteFunc(r.everything(), func(e entry) bool { return r.hasExpired(e, now) })
}

func (r *revoked) list() []entry {
	all := make([]entry, 0, len(r.ids))
	for e := r.order.Front(); e != nil; e = e.Next() {
		all = append(all, e.Value.(entry)) //nolint:forcetypeassert // the list holds only entry values
	}
	return all
}

// all returns the ids that have not expired.
func (r *revoked) all(now time.Time) []string {
	ids := []string{}
	for _, e := range r.entries(now) {
		ids = append(ids, e.id)
	}
	return ids
}
