package web

import (
	"slices"
	"testing"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/supervisor"
)

// calmShop has nothing wrong with its pools.
func calmShop() *shop {
	s := newShop()
	s.work.Warnings = nil
	for i := range s.work.Pools {
		s.work.Pools[i].Condition, s.work.Pools[i].StopsAt = control.Works, ""
	}
	return s
}

func TestWarningsAreOnTheViewsThatTheyConcern(t *testing.T) {
	instance.Contains(t, text(calmShop().page(t), ""), "All 4 pools are healthy")
	const mail, invoices = "pool?name=mail", "pool?name=invoices"
	for _, c := range []struct {
		kind, name string
		views      []string
	}{
		{"workers_crashing", "mail", []string{mail}},
		{"of_a_later_release", "mail", []string{mail}},
		{"throttle_key_missing", "mail", []string{mail}},
		{"throttle_exhausted", "invoices", []string{invoices, "fleet"}},
		{"throttle_overruled", "tax-office", []string{invoices, "fleet"}},
		{"schedule_overruled", "mail", []string{"fleet"}}, // a schedule may have the name of a pool
		{"config_differs", "magne.yaml", nil},
	} {
		t.Run(c.kind, func(t *testing.T) {
			s := calmShop()
			s.Options.Trees = neverReplies
			s.work.Warnings = []supervisor.Warning{{Kind: c.kind, Name: c.name, Cause: "The cause.", Remedy: "Run `the remedy`."}}
			p := s.page(t)
			const both = "The cause. Run the remedy."
			instance.Contains(t, text(p, ""), "One warning needs attention", both)
			lacks(t, text(p, ""), "healthy")
			for _, view := range []string{mail, invoices, "fleet"} {
				if slices.Contains(c.views, view) {
					instance.Contains(t, text(p, view), both)
				} else {
					lacks(t, text(p, view), both)
				}
			}
		})
	}
}

func TestPoolWithAWarningIsNotCalledHealthy(t *testing.T) {
	s := newShop()
	s.work.Warnings = append(s.work.Warnings, supervisor.Warning{Kind: "workers_crashing", Name: "mail"})
	instance.Contains(t, text(s.page(t), ""), "One more needs attention. The other 2 are healthy.")
}

func TestWarningStaysText(t *testing.T) {
	s := calmShop()
	s.work.Warnings = []supervisor.Warning{{Kind: "tasks_failing", Name: "mail", Cause: "<img src=x> `<img src=y>`", Remedy: "`</code><img src=z>"}}
	html := ask(s.page(t), "GET ").Body.String()
	lacks(t, html, "<img")
	instance.Contains(t, html, "<code>&lt;img src=y&gt;</code>")
}

func TestWarningNamesItsTask(t *testing.T) {
	s := calmShop()
	s.work.Warnings = []supervisor.Warning{{Kind: "task_keeps_failing", Name: "mail", Task: "<img>_a"}}
	instance.Contains(t, ask(s.page(t), "GET ").Body.String(), "Pool mail: task &lt;img&gt;_a keeps failing.")
}
