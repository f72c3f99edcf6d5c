package main

import (
	"fmt"

	"github.com/magne-actors/magne-actors/bench/internal/report"
)

// monitoredTargets returns the Celery application with what a monitor needs: our records, or Celery's events.
func monitoredTargets() []*target {
	celery := celeryStore()
	return []*target{
		{
			Target: report.Target{Name: "magne-celery-records", Label: "magne-actors, Celery app, records", About: "As without records, with `MAGNE_STORE_URL` set to a new SQLite file."},
			works:  []string{report.Empty}, estimatedRate: 8000, slots: 1, modules: []string{"celery"}, uses: usesSQLite, store: celery,
			command: func(t *trial) string { return magneCelery(t, "-c") },
		},
		{
			Target: report.Target{
				Name: "celery-prefork-events", Label: "Celery prefork, events", Against: "magne-celery-records",
				About: "As prefork, with `-E`. No monitor receives the events, so Flower's own cost is not included.",
			},
			works: []string{report.Empty}, estimatedRate: 1000, slots: 1, modules: []string{"celery"}, store: celery,
			command: func(t *trial) string { return celeryWorker(t, fmt.Sprint("-E -c ", t.processes()), 128) },
		},
	}
}
