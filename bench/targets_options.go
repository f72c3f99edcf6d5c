package main

import (
	"fmt"

	"github.com/magne-actors/magne-actors/bench/internal/report"
)

// optionTargets returns the Python set-up of the README with each option for senders, and with a
// rate-limited task that gets no jobs. The first target has none of these.
func optionTargets() []*target {
	limited := optionTarget("idle-limit", "beside an idle rate-limited task", report.SendOptions, report.BatchOptions)
	limited.store.client = "python3 send_options.py no-option"
	unlimited := limited.command
	limited.command = func(t *trial) string { return "LIMITED_TASK=1 " + unlimited(t) }
	return []*target{
		optionTarget("no-option", "no option", report.SendOptions, report.BatchOptions),
		optionTarget("record-queued", "record_queued", report.SendOptions, report.BatchOptions),
		optionTarget("record-queued-id", "record_queued and an id", report.SendOptions, report.BatchOptions),
		optionTarget("unless-pending", "unless_pending", report.SendOptions),
		limited,
	}
}

func optionTarget(name, label string, works ...string) *target {
	return &target{
		Target: report.Target{Name: name, Label: "Python, " + label, About: "The set-up of the README. Each send starts a new job."},
		works:  works, slots: 1, modules: []string{"python", "pika"},
		store:   store{server: serverInProcess, client: "python3 send_options.py " + name},
		command: func(t *trial) string { return fmt.Sprint("magne-actors run tasks:worker --workers ", t.processes()) },
	}
}

// optionRatios compares each option with a send that has none.
func optionRatios() (all []report.Ratio) {
	options := optionTargets()
	for _, c := range options[1:] {
		for _, work := range c.works {
			for _, m := range []report.Metric{report.Mean(), report.TotalCPU()} {
				all = append(all, report.Ratio{Work: work, Metric: m, Ours: c.Name, Others: []string{options[0].Name}})
			}
		}
	}
	return all
}
