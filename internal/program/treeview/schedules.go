package treeview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

// ScheduleTime is the layout of the times of schedules.
const ScheduleTime = "2006-01-02 15:04:05 MST"

// inZone formats t in the schedule's time zone. JSON keeps only the offset, so the zone has to be
// loaded again.
func inZone(t time.Time, s *fleet.ScheduleStatus) string {
	if t.IsZero() {
		return "-"
	}
	if zone, err := time.LoadLocation(s.Timezone); err == nil {
		t = t.In(zone)
	}
	return t.Format(ScheduleTime)
}

// Schedules returns a line for each schedule, and below them a sentence for each unusual one.
func Schedules(list []fleet.ScheduleStatus, o Options) string {
	g := grid{columns: []column{{title: "NAME"}, {title: "STATE"}, {title: "WHEN"}, {title: "LAST"}, {title: "NEXT"}, {title: "QUEUE"}, {title: "TASK"}}}
	anyStored := slices.ContainsFunc(list, func(s fleet.ScheduleStatus) bool { return s.Stored })
	if anyStored {
		g.columns = append(g.columns, column{title: "STORED"})
	}
	var table, notes strings.Builder
	for _, s := range list {
		cells := []string{clean(s.Name), clean(s.State), clean(s.When), inZone(s.LastRun(), &s), inZone(s.Next, &s), clean(s.Queue), clean(s.Task)}
		if s.Stored {
			cells = append(cells, "yes")
		} else if anyStored {
			cells = append(cells, "no")
		}
		g.rows = append(g.rows, row{cells: cells})
		if s.State != fleet.ScheduleActive || s.Versions > 1 || len(s.Warnings()) > 0 {
			notes.WriteString(WhySchedule(&s) + "\n")
		}
	}
	g.write(&table, o)
	return table.String() + notes.String()
}

// StoredSchedules is what an instance has read from its job store.
type StoredSchedules struct {
	First, Failing fleet.SchedulePage // the first page of all schedules, and of the failing ones
	Err            error
}

// WhySchedules explains which instance fires the schedules and the state of each schedule. s is nil
// if the instance is not in a fleet.
func WhySchedules(s *fleet.Status, stored StoredSchedules, now time.Time) (lines []string, health control.Health) {
	w := &why{now: now}
	switch {
	case s == nil:
		return []string{"This instance has no schedule, in magne.yaml or in its workers, and is in no fleet."}, health
	case s.Problem != "":
		health = control.Degraded
		w.addf("This instance fires no schedules, and its information may be out of date: %s.", s.Problem)
	case len(s.Schedules) == 0 && (len(stored.First.Schedules) > 0 || stored.Err != nil):
		w.addf("No instance of the fleet has a schedule in magne.yaml or in its code.")
	case len(s.Schedules) == 0:
		w.addf("No instance of the fleet has a schedule.")
	default:
		w.addf("%s has led for %s, and fires the schedules of %s.", cmp.Or(s.Leader, "An instance that has just stopped"), display.Since(&s.Since, now), display.Count(len(s.Instances), "instance"))
	}
	for _, i := range s.Instances {
		if !i.Silent.IsZero() {
			w.addf("%s[%d] has not answered for %s.", i.Name, i.PID, display.Since(&i.Silent, now))
		}
	}
	for _, each := range s.Schedules {
		w.lines = append(w.lines, WhySchedule(&each))
		if each.State == fleet.ScheduleFailing {
			health = control.Degraded
		}
	}
	return w.lines, max(health, w.storedSchedules(stored))
}

func (w *why) storedSchedules(stored StoredSchedules) control.Health {
	switch {
	case stored.Err != nil:
		w.addf("The schedules in the job store cannot be read: %v.", stored.Err)
		return control.Degraded
	case len(stored.Failing.Schedules) > 0:
		w.addf("Of the schedules in the job store, these are failing:")
		w.schedulePage(stored.Failing, "list --failing")
		return control.Degraded
	case len(stored.First.Schedules) > 0:
		w.addf("All instances with the job store send the schedules that are stored in it:")
		w.schedulePage(stored.First, "list")
	}
	return control.Healthy
}

func (w *why) schedulePage(page fleet.SchedulePage, command string) {
	for _, each := range page.Schedules {
		w.lines = append(w.lines, WhySchedule(&each))
	}
	if page.Next != "" {
		w.addf("There are more: see `magne-actors schedule %s`.", command)
	}
}

// WhySchedule explains the state of a schedule in one line.
func WhySchedule(s *fleet.ScheduleStatus) string {
	var text string
	switch {
	case s.State == fleet.ScheduleOrphaned && s.Pause != nil:
		text = fmt.Sprintf("is paused %s. No running instance defines it at present, and the pause also applies when one does.", s.Pause.Told())
	case s.State == fleet.ScheduleOrphaned:
		text = "does not fire: no running instance defines it at present. It is removed after a week, unless an instance or a starting worker defines it."
	case s.State == fleet.ScheduleDisabled:
		text = "is disabled. Remove `enabled: false` from its definition to run it again."
	case s.Pause != nil:
		text = fmt.Sprintf("is paused %s. End that with `magne-actors schedule resume %s`.", s.Pause.Told(), s.Name)
	case s.Error != "":
		text = "cannot send its job: " + s.Error + "."
	case s.Last.IsZero() && len(s.Warnings()) > 0:
		text = "fires next at " + inZone(s.Next, s) + "."
	case s.Last.IsZero():
		text = "fires first at " + inZone(s.Next, s) + "."
	default:
		text = "fired for " + inZone(s.Last, s) + " and fires next at " + inZone(s.Next, s) + "."
	}
	if s.Versions > 1 {
		text += fmt.Sprintf(" The instances have %d versions of it. The definition of %s is in force: %s. That of %s does not fire. "+
			"Rename one of them, or give all instances the same definition.", s.Versions, s.Winners(), s.Definition(), cmp.Or(s.Overruled, "the others"))
	}
	for _, w := range s.Warnings() {
		text += " " + w.Cause + " " + w.Remedy
	}
	return clean(s.Name + " " + text)
}
