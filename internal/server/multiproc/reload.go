package multiproc

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/internal/control"
)

// compare has all copies reload their configuration, which must be valid, or say what a
// reload of another one would change. One reload is done at a time.
func (g *Group) compare(ctx context.Context, o control.Order) ([]control.Change, error) {
	if o.Verb == "reload" {
		select {
		case g.turn <- struct{}{}:
			defer func() { <-g.turn }()
		case <-ctx.Done():
			return nil, fmt.Errorf("another reload is not done: %w", context.Cause(ctx))
		}
	}
	answers := each(g.members, func(m *member) (control.Result, error) {
		r, err := m.client.Do(ctx, o)
		if o.Verb == "reload" {
			m.standing.reloaded(r.Changes)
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
	return Changes(lists), unite(answers)
}

// Changes are the differences that copies tell of, each once. What only a restart
// of the program does is left out: whoever has started the copies knows that, too.
func Changes(lists [][]control.Change) []control.Change {
	var all []control.Change
	for _, list := range lists {
		for _, c := range list {
			known := slices.ContainsFunc(all, func(o control.Change) bool {
				return o.Pool == c.Pool && o.Action == c.Action && o.Text == c.Text
			})
			if !known && (c.Pool != "" || c.Action == "schedule" || c.Action == "throttle") {
				all = append(all, c)
			}
		}
	}
	return all
}
