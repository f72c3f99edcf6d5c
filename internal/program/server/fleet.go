package server

import (
	"cmp"
	"os"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/multiproc"
	"github.com/magne-actors/magne-actors/internal/version"
)

// introduce sets the version and the name by which the instance appears in the fleet. Each replica is
// a separate member.
func introduce(o *actors.FleetOptions) {
	o.Version = version.Current()
	if isReplica() {
		host, _ := os.Hostname() // without a host name, the replica's number is enough
		o.Name = control.At(cmp.Or(o.Name, host), multiproc.Number())
	}
}

// planSchedules lists the changes that a reload would make to the schedules.
func (r *reloader) planSchedules(next *config.File) (all []control.Change) {
	for _, c := range config.DiffSchedules(cmp.Or(r.scheduled.Load(), r.first), next) {
		all = append(all, shownChange(c))
	}
	return all
}

// reschedule applies the schedules of next. It runs after the pools are reloaded, and even if no
// schedule has changed, because a schedule uses its pool's codec.
func (r *reloader) reschedule(next *config.File) ([]control.Change, error) {
	changes := r.planSchedules(next)
	if len(changes)+len(next.Schedules) == 0 {
		return nil, nil
	}
	if err := r.fleet().SetSchedules(next.TaskSchedules()); err != nil {
		return nil, err
	}
	r.scheduled.Store(next)
	for _, c := range changes {
		r.log.Info("reloaded", "action", c.Action, "change", c.Text)
	}
	return changes, nil
}
