package actors

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/fleet/throttle"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file describes the held keys for `why`. A key is part of a job's arguments, so it appears only in the tree, whose
// readers may read those, and never in a log, a warning or the fleet's state.

// namedKeys is how many keys of one throttle and cause are named.
const namedKeys = 3

// refusedKeys has the text of the keys for which a task of the pool has ended with task.RateLimited.
type refusedKeys struct {
	mu     sync.Mutex // Mutex: it is held only to access the map
	byHash map[string]string
}

// noteRefusedKey is called on the task's goroutine, after the key of x has been held.
func (t *poolThrottle) noteRefusedKey(x *run, hash string) {
	m := x.task.Load()
	if m == nil || t.pool.limits.hidesKeys || !t.hasKeys() {
		return
	}
	text, found := t.key().header(x.message)
	if !found {
		text = t.key().valueFor(t.pool, x.message, m)
	}
	if text == "" || hashKey(text) != hash { // the limit may have changed
		return
	}
	r := &t.refused
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byHash == nil || len(r.byHash) > 2*throttle.MaxKeys {
		held := t.gate.Holds()
		kept := map[string]string{}
		for hash := range held {
			if text := r.byHash[hash]; text != "" {
				kept[hash] = text
			}
		}
		r.byHash = kept
	}
	r.byHash[hash] = clip.Text(strings.Clone(text), job.MaxHoldKeySize)
}

// heldKey has no text if that is hidden, or known only to another instance.
type heldKey struct {
	text  string
	until time.Time
}

func (t *poolThrottle) keysHeldByTasks() (all []heldKey) {
	held := t.gate.Holds()
	t.refused.mu.Lock()
	defer t.refused.mu.Unlock()
	for hash, until := range held {
		all = append(all, heldKey{t.refused.byHash[hash], until})
	}
	return all
}

func (t *poolThrottle) keysHeldInStore() (all []heldKey) {
	if !t.pool.Store {
		return nil
	}
	set := t.pool.records.holds.current.Load()
	if set == nil {
		return nil
	}
	for _, scope := range set.byThrottle[t.name()] {
		h := set.byScope[scope]
		if t.pool.limits.hidesKeys {
			h.Key = ""
		}
		all = append(all, heldKey{h.Key, h.Until})
	}
	return all
}

// inspectHolds returns the held keys of the pool's throttles.
func (pl *poolLimits) inspectHolds() (all []supervisor.Holds) {
	add := func(t *poolThrottle, rateLimited bool, keys []heldKey) {
		if len(keys) > 0 {
			all = append(all, describeHolds(t.name(), rateLimited, keys))
		}
	}
	for t := range pl.throttles {
		if t.hasKeys() {
			add(t, false, t.keysHeldInStore())
			add(t, true, t.keysHeldByTasks())
		}
	}
	slices.SortStableFunc(all, func(a, b supervisor.Holds) int { return strings.Compare(a.Throttle, b.Throttle) })
	return all
}

func describeHolds(name string, rateLimited bool, keys []heldKey) supervisor.Holds {
	slices.SortFunc(keys, func(a, b heldKey) int { return cmp.Or(a.until.Compare(b.until), strings.Compare(a.text, b.text)) })
	h := supervisor.Holds{Throttle: name, RateLimited: rateLimited, Count: len(keys), FirstEnd: keys[0].until}
	for _, k := range keys {
		if k.text != "" && len(h.Keys) < namedKeys {
			h.Keys = append(h.Keys, k.text)
		}
	}
	return h
}
