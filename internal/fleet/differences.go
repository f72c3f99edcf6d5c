package fleet

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/internal/fleet/throttle"
	"github.com/magne-actors/magne-actors/task"
)

// This file compares a configuration file with the definitions in force, for commands that read
// the file. It reports a difference only while the running instances disagree among themselves:
// otherwise the file has merely not been deployed yet, and will win when it is.

// ScheduleDifference says which definition is in force instead of own, or returns "". queues are
// those that the file's pools consume. Arguments are not compared, because a Status has none.
func (s *Status) ScheduleDifference(own task.Schedule, queues []string) string {
	all := SchedulesNamed(s.Schedules, own.Name)
	i := slices.IndexFunc(all, func(other ScheduleStatus) bool {
		return other.Queue == own.Queue || slices.Contains(queues, other.Queue)
	})
	if i < 0 && len(all) != 1 || OnlyOverrides(own) {
		return ""
	}
	winner := all[max(i, 0)]
	if own.Overrides != nil { // the code may have set the rest
		inForce := winner.Times()
		inForce.Task = winner.Task
		own = Override(inForce, own)
	}
	if winner.Versions <= 1 || i >= 0 && winner.When == When(own) && winner.Task == own.Task && winner.Queue == cmp.Or(own.Queue, winner.Queue) {
		return ""
	}
	return fmt.Sprintf("the schedule %s does not fire as this file defines it, because the definition of %s is in force: %s",
		own.Name, winner.Winners(), winner.Definition())
}

// ThrottleDifference says which limit is in force instead of own, or returns "".
func (s *Status) ThrottleDifference(name string, own throttle.Limit) string {
	for _, t := range s.Throttles {
		if t.Name == name && t.Versions > 1 && t.Limit.String() != own.String() {
			return fmt.Sprintf("the throttle %s is not %s as this file defines it, because the definition of %s is in force: %s", name, own, t.Winners(), t.Limit)
		}
	}
	return ""
}

// Winners names the instances whose definition is in force, as far as the leader has recorded them.
func (c Conflict) Winners() string { return cmp.Or(c.DefinedBy, "one of the instances") }

// Definition describes the schedule for people.
func (s *ScheduleStatus) Definition() string { return describeTask(s.Task, s.Queue, s.When) }

func describeTask(name, queue, when string) string {
	return fmt.Sprintf("task %q to queue %q, %s", name, queue, when)
}
