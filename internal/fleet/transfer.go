package fleet

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/fleet/throttle"
)

// OpAddUsed makes the starts in Command.Used count against the fleet's quotas. The leader executes it, and the result is
// the number of starts that it did not know yet.
const OpAddUsed = "add_used"

// Stopped is the last state of a fleet that has stopped.
type Stopped struct{ state *state }

// UsedQuotas returns the value of Command.Used.
func (s Stopped) UsedQuotas(now time.Time) []throttle.Grant {
	return s.state.Parts.UsedQuotas(s.state.limits(), now)
}

// PausedSchedules returns the schedules whose pause has not ended.
func (s Stopped) PausedSchedules(now time.Time) (all []ScheduleStatus) {
	for _, key := range slices.Sorted(maps.Keys(s.state.Progress)) {
		if p := s.state.Progress[key].Pause; p != nil && (p.Until.IsZero() || p.Until.After(now)) {
			all = append(all, s.state.scheduleStatus(key, now))
		}
	}
	return all
}

// SameSchedule returns the schedule of a list that another fleet has as old, or nil. Its queue may have changed.
func SameSchedule(all []ScheduleStatus, old *ScheduleStatus) *ScheduleStatus {
	for _, name := range []string{old.QualifiedName(), nameOf(old.Name)} {
		if found := SchedulesNamed(all, name); len(found) == 1 {
			return &found[0]
		}
	}
	return nil
}

// ReadStopped reads the messages in the LeaderQueue of a fleet that has stopped.
func ReadStopped(stored []*broker.Delivery) (Stopped, error) {
	newest := emptyState()
	var updates []*update
	for _, d := range stored {
		switch d.Type {
		case kindState:
			s, err := readState(d.Body)
			if err != nil {
				return Stopped{}, fmt.Errorf("read the state of the fleet: %w", err)
			}
			if s.after(newest.version) {
				newest = s
			}
		case kindUpdate:
			u, err := readUpdate(d.Body)
			if err != nil {
				return Stopped{}, fmt.Errorf("read an update of the fleet's state: %w", err)
			}
			updates = append(updates, u)
		}
	}
	return Stopped{newest.replay(updates)}, nil
}
