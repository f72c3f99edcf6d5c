package page

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/serve/health"
	"github.com/magne-actors/magne-actors/internal/control/fleet"
	"github.com/magne-actors/magne-actors/supervisor"
)

// fleetView is what all instances have in common.
type fleetView struct {
	*fleet.Status
	Silent    int  // instances
	Failing   bool // a schedule
	Throttles []*throttle
}

// throttle is one that pools of this instance have.
type throttle struct {
	supervisor.Throttle
	Pools []string
}

func (p *Page) fleet(f *frame, _ *http.Request) any {
	if f.Title = "Fleet"; f.Fleet == nil {
		return nil
	}
	v := &fleetView{Status: f.Fleet}
	v.Failing = slices.ContainsFunc(v.Schedules, func(s fleet.ScheduleStatus) bool { return s.State == fleet.ScheduleFailing })
	for i := range v.Instances {
		if !v.Instances[i].Silent.IsZero() {
			v.Silent++
		}
	}
	for i := range f.Pools {
		if w := &f.Pools[i]; w.Throttle != nil {
			v.add(w.Pool, w.Throttle)
		}
	}
	return v
}

func (v *fleetView) add(pool string, of *supervisor.Throttle) {
	i := slices.IndexFunc(v.Throttles, func(t *throttle) bool { return t.Name == of.Name })
	if i < 0 {
		v.Throttles = append(v.Throttles, &throttle{*of, []string{pool}})
		return
	}
	t := v.Throttles[i]
	t.Pools, t.Waiting = append(t.Pools, pool), t.Waiting+of.Waiting
}

// Allows is the limit in words.
func (t *throttle) Allows() string {
	var parts []string
	if t.Rate > 0 {
		n, unit := t.Rate, "a second"
		for _, longer := range []string{"a minute", "an hour"} {
			if n < 1 {
				n, unit = n*60, longer
			}
		}
		parts = append(parts, fmt.Sprintf("%.6g %s", n, unit))
	}
	if t.Burst > 1 {
		parts = append(parts, "bursts of "+health.Number(int64(t.Burst)))
	}
	if t.Running > 0 {
		parts = append(parts, health.Number(int64(t.Running))+" at once")
	}
	if t.Per != "" {
		parts = append(parts, "for each "+t.Per)
	}
	return strings.Join(parts, ", ")
}

// KeptPause is the pause of a queue on all instances, or nil.
func (f *frame) KeptPause(queue string) *fleet.Pause {
	if f.Fleet != nil {
		if pause, paused := f.Fleet.Pauses[queue]; paused {
			return &pause
		}
	}
	return nil
}
