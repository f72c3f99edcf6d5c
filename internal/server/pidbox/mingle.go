package pidbox

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// This file has a node that starts learn from the others what is revoked, be they ours or
// Celery's: a task that waits for its eta may outlive all who were there when it was revoked.

// mingle asks the others. Their answers come to the mailbox, and have a ticket there.
func (n *Node) mingle(ctx context.Context, s broker.Session, exchange, mailbox string) {
	hello := object{
		"method": "hello", "arguments": object{"from_node": n.Name()}, "destination": nil,
		"ticket": "hello", "reply_to": object{"exchange": "", "routing_key": mailbox},
	}
	if err := n.send(ctx, s, exchange, "", map[string]any{}, hello); err != nil && ctx.Err() == nil {
		n.Log.Warn("the other workers of the application cannot be asked what is revoked", "err", err)
	}
}

// greeting is the answer to a hello.
type greeting struct {
	Clock   int64           `json:"clock"`
	Revoked json.RawMessage `json:"revoked"` // ids: a list, or of Celery's workers the keys of an object
	// Ages are in seconds, for each of the list. Without them an id would never be forgotten as
	// long as workers come and go.
	Ages []float64 `json:"revoked_ages"`
}

func (n panel) hello(_ context.Context, r *request) any {
	if argument[string](r, "from_node") == n.Name() {
		return nil
	}
	now := time.Now()
	n.revoked.add(now, slices.Collect(maps.Keys(argument[object](r, "revoked")))...) // of its statedb
	g, ids := greeting{Clock: n.clock.Add(1)}, []string{}
	for _, e := range n.revoked.entries(now) {
		ids, g.Ages = append(ids, e.id), append(g.Ages, now.Sub(e.at).Round(time.Second).Seconds())
	}
	g.Revoked, _ = json.Marshal(ids) // it has no error for texts
	return g
}

// onGreetings takes in the answer of a node.
func (n *Node) onGreetings(body []byte, now time.Time) error {
	var byNode map[string]greeting
	if err := json.Unmarshal(body, &byNode); err != nil {
		return err
	}
	for _, g := range byNode {
		n.hear(g.Clock)
		var ids []string
		if known := (object{}); json.Unmarshal(g.Revoked, &ids) != nil && json.Unmarshal(g.Revoked, &known) == nil {
			ids = slices.Collect(maps.Keys(known))
		}
		theirs := make([]entry, len(ids))
		for i, id := range ids {
			if theirs[i] = (entry{id, now}); i < len(g.Ages) {
				theirs[i].at = now.Add(-time.Duration(g.Ages[i] * float64(time.Second)))
			}
		}
		n.revoked.merge(now, theirs)
	}
	return nil
}
