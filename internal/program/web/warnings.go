package web

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// warningsPerPage keeps the rest of a view visible when there are many warnings.
const warningsPerPage = 10

// The kinds of object that a warning's name can refer to.
const (
	aboutPool     = "pool"
	aboutSchedule = "schedule"
	aboutThrottle = "throttle"
	aboutFile     = "file"
	aboutOutbox   = "outbox"
)

// warningView is a supervisor.Warning with the methods that the templates need.
type warningView supervisor.Warning

// About says what Name refers to. A used-up quota and a missing key are reported for the pool.
func (w warningView) About() string {
	switch {
	case strings.HasPrefix(w.Kind, "schedule_"):
		return aboutSchedule
	case w.Kind == warning.ThrottleOverruled:
		return aboutThrottle
	case strings.HasPrefix(w.Kind, "config_"):
		return aboutFile
	case strings.HasPrefix(w.Kind, "outbox_"):
		return aboutOutbox
	}
	return aboutPool
}

// IsAboutPool reports whether the warning's name is that of a pool.
func IsAboutPool(w supervisor.Warning) bool { return warningView(w).About() == aboutPool }

// Title returns the warning's kind in words, such as "jobs failing", or "overruled" for a schedule.
func (w warningView) Title() string {
	title := strings.NewReplacer("tasks_", "jobs ", "_", " ").Replace(strings.TrimPrefix(w.Kind, w.About()+"_"))
	if w.Task != "" {
		return "task " + clip.Text(w.Task, 120) + " " + strings.TrimPrefix(title, "task ")
	}
	return title
}

// Link is the relative address of the view that the warning concerns, or "" if there is none.
func (w warningView) Link() string {
	switch w.About() {
	case aboutPool:
		return "pool?name=" + url.QueryEscape(w.Name)
	case aboutSchedule:
		return "schedules"
	case aboutFile, aboutOutbox:
		return ""
	}
	return "fleet"
}

func (w warningView) is(about, name string) bool { return w.Name == name && w.About() == about }

// concerns reports whether the warning is about the pool or about its throttle.
func (w warningView) concerns(p *control.PoolWork) bool {
	return w.is(aboutPool, p.Pool) || p.Throttle != nil && w.is(aboutThrottle, p.Throttle.Name)
}

// onFleetView reports whether the warning is about something that all instances share.
func (w warningView) onFleetView() bool {
	return w.About() == aboutSchedule || w.About() == aboutThrottle || w.Kind == warning.ThrottleExhausted
}

// warningList is one page of warnings.
type warningList struct {
	Shown []warningView
	Pager pager
}

// selectWarnings returns the warnings for which keep is true.
func selectWarnings(all []supervisor.Warning, keep func(warningView) bool) (kept []warningView) {
	for _, w := range all {
		if keep(warningView(w)) {
			kept = append(kept, warningView(w))
		}
	}
	return kept
}

// listWarnings returns the requested page of those warnings for which keep is true.
func listWarnings(r *http.Request, all []supervisor.Warning, keep func(warningView) bool) warningList {
	kept := selectWarnings(all, keep)
	from, to, pages := pageOf(r, "warning", len(kept), warningsPerPage)
	return warningList{kept[from:to], pages}
}

// poolTone returns the CSS class of a pool's condition, raised to "warn" if a warning concerns the
// pool.
func poolTone(p *control.PoolWork, all []supervisor.Warning) string {
	if tone(p.Condition) != "bad" && slices.ContainsFunc(all, func(w supervisor.Warning) bool { return warningView(w).concerns(p) }) {
		return "warn"
	}
	return tone(p.Condition)
}
