package fleet

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/fleet/calendar"
)

// A schedule that no member has is either removed, or its instances are down. The difference
// matters when it comes back: a removed schedule starts with its next time, and the other kind
// catches up. This file tells the two apart.

// ScheduleNotes is what an instance reports about its schedules besides their definitions.
type ScheduleNotes struct {
	// UnknownTasks has a sentence for each schedule whose task the receiving pool lacks.
	UnknownTasks map[string]string `json:"unknown_tasks,omitempty"`
	// AllSchedules is false while a worker process that is starting may still add schedules.
	AllSchedules bool `json:"all_schedules,omitempty"`
	// Programs has, by queue, the ProgramID of each worker program that declares schedules.
	Programs map[string]string `json:"programs,omitempty"`
	// Awaited names the schedules that a worker has declared, and that wait for the first worker of their queue.
	Awaited []string `json:"awaited,omitempty"`
}

func (n ScheduleNotes) equalNotes(other ScheduleNotes) bool {
	return n.AllSchedules == other.AllSchedules && maps.Equal(n.UnknownTasks, other.UnknownTasks) && maps.Equal(n.Programs, other.Programs) &&
		slices.Equal(n.Awaited, other.Awaited)
}

// owner identifies the newest instance that has had a schedule.
type owner struct {
	ID     string `json:"id"`     // the beginning of its id
	App    string `json:"app"`    // a digest of its pools and queues
	Joined int64  `json:"joined"` // Unix time in milliseconds
}

// host is a member as a possible owner.
type host struct {
	owner
	*report
}

func (f *firing) currentHosts() (all []host) {
	for _, r := range f.leader.members.present() {
		all = append(all, host{owner{r.ID[:8], digest(encode(r.Queues))[:8], f.state.Members[r.ID].Joined.UnixMilli()}, r})
	}
	slices.SortFunc(all, func(a, b host) int { return cmp.Compare(b.Joined, a.Joined) })
	return all
}

// longestStart limits how long a member counts as starting, because one of its pools may never start a worker.
const longestStart = 5 * time.Minute

// awaitsSchedules reports whether the workers of a new member may still add schedules.
func (f *firing) awaitsSchedules() bool {
	return slices.ContainsFunc(f.currentHosts(), func(h host) bool {
		return !h.AllSchedules && f.leader.wall().Sub(time.UnixMilli(h.Joined)) < longestStart
	})
}

// readNotes records who has or awaits a schedule, and whether one of them lacks its task.
func (f *firing) readNotes(key string) {
	p := f.state.Progress[key]
	name := nameOf(key)
	def := f.state.Schedules[key].Def
	p.UnknownTask = ""
	p.Awaited = f.active[key] == nil && slices.ContainsFunc(f.hosts, func(h host) bool { return slices.Contains(h.Awaited, name) })
	for _, h := range slices.Backward(f.hosts) {
		if bytes.Equal(h.Schedules[name], def) {
			p.Owner = h.owner
			p.UnknownTask = cmp.Or(h.UnknownTasks[name], p.UnknownTask)
		}
	}
	f.state.Progress[key] = p
}

// noteRemoved forgets the times of removed schedules, so that they count as new if they return.
func (f *firing) noteRemoved() {
	if len(f.active) == len(f.state.Progress) {
		return
	}
	for name, p := range f.state.Progress {
		orphaned := f.state.Schedules[name].Orphaned
		removes := func(h host) bool { return h.AllSchedules && h.replaces(p.Owner, orphaned, f.leader.wall()) }
		if p.When != "" && !orphaned.IsZero() && slices.ContainsFunc(f.hosts, removes) {
			f.change(name, func(p *progress) { p.When = "" })
		}
	}
}

// replaces reports whether o, which lacks a schedule, has taken the place of its last owner. No
// member has had the schedule since orphaned.
func (o owner) replaces(last owner, orphaned, now time.Time) bool {
	// Within the grace period the owner may only be restarting, or be restarting one of its pools.
	settled := now.Sub(orphaned) > calendar.Grace
	if o.ID == last.ID { // the same instance, after a reload
		return o.App == last.App || settled
	}
	return o.App == last.App && o.Joined >= last.Joined && (o.Joined >= orphaned.UnixMilli() || settled)
}
