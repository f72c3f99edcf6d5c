package fleet

import (
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/fleet/throttle"
)

// OpAddUsed makes the starts in Command.Used count against the fleet's quotas. The leader executes it, and the result is
// the number of starts that it did not know yet.
const OpAddUsed = "add_used"

// UsedQuotas returns the value of Command.Used for the messages in the LeaderQueue of a fleet that has stopped.
func UsedQuotas(stored []*broker.Delivery, now time.Time) ([]throttle.Grant, error) {
	newest := emptyState()
	var updates []*update
	for _, d := range stored {
		switch d.Type {
		case kindState:
			s, err := readState(d.Body)
			if err != nil {
				return nil, fmt.Errorf("read the state of the fleet: %w", err)
			}
			if s.after(newest.version) {
				newest = s
			}
		case kindUpdate:
			u, err := readUpdate(d.Body)
			if err != nil {
				return nil, fmt.Errorf("read an update of the fleet's state: %w", err)
			}
			updates = append(updates, u)
		}
	}
	s := newest.replay(updates)
	return s.Parts.UsedQuotas(s.limits(), now), nil
}
