package multiproc

import (
	"context"

	"github.com/magne-actors/magne-actors/internal/fleet"
)

// Fleet is the fleet as the copies know it, each of which is a member; one that is in touch with
// the leader knows best. It is nil if none has joined. It blocks as Tasks does.
func (g *Group) Fleet() (best *fleet.Status) {
	ctx, cancel := context.WithTimeout(context.Background(), lookTimeout)
	defer cancel()
	for _, a := range each(g.members, func(m *member) (*fleet.Status, error) { return m.client.Fleet(ctx) }) {
		if a.value != nil && (best == nil || best.Problem != "") {
			best = a.value
		}
	}
	return best
}
