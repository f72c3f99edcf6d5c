package main

import "github.com/magne-actors/magne-actors/bench/internal/report"

// oneshotTargets returns the pools that start the program in the folder oneshot for each job.
func oneshotTargets() []*target {
	works := []string{report.Oneshot}
	embedded := recordedStore()
	embedded.server = serverEmbedded
	return []*target{
		{
			Target: report.Target{Name: "oneshot", Label: "magne-actors, oneshot, no records", About: "`mode: oneshot` with four workers. The embedded broker is a separate process."},
			works:  works, slots: 4, store: embedded, command: fixedCommand("RECORDS=false magne-actors run -c oneshot.yaml"),
		},
		{
			Target: report.Target{Name: "oneshot-sqlite", Label: "magne-actors, oneshot, SQLite", About: "The same with a record of each job."},
			works:  works, slots: 4, uses: usesSQLite, store: embedded, command: fixedCommand("RECORDS=true magne-actors run -c oneshot.yaml"),
		},
	}
}
