package server

import (
	"cmp"
	"os"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/server/multiproc"
	"github.com/magne-actors/magne-actors/internal/version"
)

// introduce adds what only the program knows of itself. Each copy is a member of its own.
func introduce(o *actors.FleetOptions) {
	if o.Version = version.Current(); isCopy() {
		host, _ := os.Hostname() // then its number must do
		o.Name = control.At(cmp.Or(o.Name, host), multiproc.Number())
	}
}

// planSchedules is what a reload does about the schedules.
func (r *reloader) planSchedules(next *config.File) (all []control.Change) {
	for _, c := range config.DiffSchedules(cmp.Or(r.scheduled.Load(), r.first), next) {
		all = append(all, shownChange(c))
	}
	return all
}

// reschedule follows the reload of the pools, since a schedule takes the codec of its pool. That
// may have changed although the schedule has not.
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
