package connect

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/fleet"
)

// OverruledRemedy is the advice printed with an Overruling.
const OverruledRemedy = "rename one of them if they are meant to differ, or give all instances the same definition"

// Overruling describes a schedule or throttle in the configuration that is not in effect, because
// another instance defines it differently.
type Overruling struct {
	Path string // schedules.NAME or throttles.NAME
	What string
}

// Overruled compares the configuration's schedules and throttles with those in force. It blocks
// for at most 3 s, and returns nothing if no running instance answers in that time.
func (q *Broker) Overruled(ctx context.Context) (all []Overruling) {
	f := q.File
	if f == nil || len(f.Schedules)+len(f.Throttles) == 0 {
		return nil
	}
	s := q.fleetStatus(ctx)
	if s == nil {
		return nil
	}
	var queues []string
	for i := range f.Pools {
		queues = append(queues, f.Pools[i].Queue)
	}
	for _, own := range f.TaskSchedules() {
		all = append(all, Overruling{"schedules." + own.Name, s.ScheduleDifference(own, queues)})
	}
	for _, name := range slices.Sorted(maps.Keys(f.Throttles)) {
		all = append(all, Overruling{"throttles." + name, s.ThrottleDifference(name, f.Throttles[name])})
	}
	return slices.DeleteFunc(all, func(o Overruling) bool { return o.What == "" })
}

// fleetStatus gets the fleet's status from the leader, or returns nil. It asks the local instance
// instead if the broker is embedded, or if fleet.operators is set, because the leader would then log
// our request as refused.
func (q *Broker) fleetStatus(ctx context.Context) (s *fleet.Status) {
	ctx, cancel := context.WithTimeout(ctx, fleet.ShortPatience+time.Second)
	defer cancel()
	if q.File.Broker.IsEmbedded() || len(q.File.Fleet.Operators) > 0 {
		instance, _ := FindInstance(ctx, q.File)
		s, _ = instance.Fleet(ctx) // it is not an error if no instance runs
		return s
	}
	c, err := fleet.Dial(ctx, q.Dialer)
	if err != nil {
		return nil
	}
	defer c.Close(ctx)
	if a, err := c.Leader(ctx, fleet.Command{Op: fleet.OpStatus}); err != nil || json.Unmarshal(a.Result, &s) != nil {
		return nil
	}
	return s
}
