package fleet

import (
	"fmt"
	"strings"

	"github.com/magne-actors/magne-actors/internal/job"
)

// ThrottleUse says how the fleet uses a throttle.
type ThrottleUse struct {
	InFleet bool // this member has the fleet's current state
	Known   bool // a member has it, or has had it recently
	HasKeys bool
	// WithoutRecords names a member that uses it in a pool without records, or is empty.
	WithoutRecords string
}

// ThrottleUse does not block.
func (m *Member) ThrottleUse(name string) (use ThrottleUse) {
	m.mu.Lock()
	defer m.mu.Unlock()
	limit, known := m.copy.limits()[name]
	use = ThrottleUse{InFleet: m.problem == "", Known: known, HasKeys: limit.Per != ""}
	for _, p := range m.copy.Members {
		if strings.Contains(p.ThrottlesWithoutRecords, queueHash(name)) {
			use.WithoutRecords = max(use.WithoutRecords, p.Name)
		}
	}
	return use
}

// CheckHolds says why a hold of one of the throttle's keys would have no effect, or returns nil.
func (u ThrottleUse) CheckHolds(name string) error {
	task := job.TargetOf(name).Task
	switch {
	case !u.Known && task != "":
		return fmt.Errorf("no instance has a limit for the task %.100q: check its name, and give it per with max_running or rate_limit. "+
			"If its pool has a throttle with per, hold a key of that with `magne-actors throttle hold`", task)
	case !u.Known:
		return fmt.Errorf("no instance has a throttle %.100q: check its name; a task's own limit is named task:NAME", name)
	case !u.HasKeys && task != "":
		return fmt.Errorf("the limit of the task %q has no keys: give the task per", task)
	case !u.HasKeys:
		return fmt.Errorf("the throttle %q has no keys: give it per, or pause its pools", name)
	case u.WithoutRecords != "":
		return fmt.Errorf("the instance %s uses the throttle %q in a pool without records, which ignores holds: set store: true in that pool", u.WithoutRecords, name)
	}
	return nil
}
