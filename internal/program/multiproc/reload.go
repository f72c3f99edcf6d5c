package multiproc

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/program/control"
)

// compare sends a "reload" or "diff" command to all replicas, and returns the changes that they
// report. Each replica runs its reloads in order.
func (g *Group) compare(ctx context.Context, o control.Command) ([]control.Change, error) {
	began := time.Now()
	answers := each(g.replicas, func(m *replica) (control.Result, error) {
		r, err := m.client.Do(ctx, o)
		if o.Verb == "reload" {
			m.overrides.reloaded(r.Changes, began)
		}
		return r, err
	})
	lists := make([][]control.Change, len(answers))
	for i, a := range answers {
		if invalid, ok := errors.AsType[*control.InvalidError](a.err); ok {
			return nil, invalid
		}
		lists[i] = a.value.Changes
	}
	return Changes(lists), combineErrors(answers)
}

// Changes merges the changes that the replicas report, without duplicates. It omits changes that need
// a restart of the whole program, because the parent process detects those itself.
func Changes(lists [][]control.Change) []control.Change {
	var all []control.Change
	for _, list := range lists {
		for _, c := range list {
			known := slices.ContainsFunc(all, func(o control.Change) bool {
				return o.Pool == c.Pool && o.Action == c.Action && o.Text == c.Text
			})
			if !known && (c.Pool != "" || c.Action == "schedule" || c.Action == "throttle" || c.Action == "outbox") {
				all = append(all, c)
			}
		}
	}
	return all
}
