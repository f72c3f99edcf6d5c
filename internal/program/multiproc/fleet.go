package multiproc

import (
	"context"

	"github.com/magne-actors/magne-actors/internal/fleet"
)

// Fleet returns the fleet status from one of the replicas, each of which is a fleet member. It
// prefers a replica that is in contact with the leader, and returns nil if none has joined. It blocks
// for at most half a second.
func (g *Group) Fleet() (best *fleet.Status) {
	ctx, cancel := context.WithTimeout(context.Background(), snapshotTimeout)
	defer cancel()
	for _, a := range each(g.replicas, func(m *replica) (*fleet.Status, error) { return m.client.Fleet(ctx) }) {
		if a.value != nil && (best == nil || best.Problem != "") {
			best = a.value
		}
	}
	return best
}
