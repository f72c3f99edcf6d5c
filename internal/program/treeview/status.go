package treeview

import (
	"fmt"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task/codec"
)

// suspended returns the suffix of the first line that counts the pools paused by an operator.
func suspended(pools int) string {
	if pools == 0 {
		return ""
	}
	return ", " + display.Count(pools, "pool") + " paused"
}

// deadLetters returns the suffix that says how many of the settled deliveries became dead letters.
func deadLetters(n int64) string {
	if n == 0 {
		return ""
	}
	return ", " + display.Count(n, "dead letter") + " (`magne-actors dlq list`)"
}

// poolSummary returns the name and condition of a pool on one line.
func poolSummary(p *control.PoolWork) string { return clean(p.Pool + ": " + p.Says()) }

// waitingJobs returns the numbers that end the line of a pool. It leaves out those that the pool's sentence has.
func waitingJobs(p *control.PoolWork, q control.Queued) string {
	text := "Queued: " + display.Number(q.Jobs)
	switch {
	case q.Under != "":
		return text + ", besides those of " + clean(q.Under) + ", which has the same queue."
	case q.Partial:
		text += " in this instance, and an unknown number on the broker"
	}
	halted := p.Condition == control.Stopped || p.Condition == control.Stuck
	if halted && len(p.Backlog) > 0 {
		text += ". Waiting for a limit: " + display.Number(p.Backlog.Total())
	}
	if (halted || p.Condition == control.Paused) && p.Retrying > 0 {
		text += ". Retries waiting: " + display.Number(p.Retrying)
	}
	if codec.DramatiqForward(p.Queue) != "" && p.Waiting() > 0 {
		text += ". Delayed: " + display.Number(p.Waiting())
	}
	return text + "."
}

// Headline returns the text of an instance's health as `status` and `tree` show it.
func Headline(h control.Health, warnings []supervisor.Warning) string {
	return headline(&control.Status{Health: h, Warnings: warnings}, Options{})
}

// headline returns the health of an instance in capitals. An instance with warnings is never shown as
// HEALTHY.
func headline(s *control.Status, o Options) string {
	warnings := Paint(display.CountPhrase(len(s.Warnings), "WARNING", "WARNINGS"), control.Degraded, o.Color)
	health := Paint(strings.ToUpper(s.Health.String()), s.Health, o.Color)
	switch {
	case len(s.Warnings) == 0:
		return health
	case s.Health == control.Healthy:
		return warnings
	}
	return health + ", " + warnings
}

// Warning formats the name, kind and cause of a warning on one line.
func Warning(w supervisor.Warning) string {
	return clean(fmt.Sprintf("Warning (%s, %s): %s", w.Name, w.Kind, w.Cause))
}

// Status returns a summary on one screen: figures of the whole instance, and one
// line for each node that is not healthy.
func Status(s *control.Status, now time.Time, o Options) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s%spid %d%sup %s%s%s%s\n", strings.TrimSpace("magne-actors "+clean(s.Version)), gap, s.PID, gap, display.Since(s.Since, now), gap,
		headline(s, o), suspended(pausedPools(s)))
	fmt.Fprintf(&b, "%s, %s\n", display.Count(s.Nodes, "node"), display.Count(s.Restarts, "restart"))
	jobs := s.Jobs()
	fmt.Fprintf(&b, "%s running, %s in flight, %d settled%s\n",
		display.Count(jobs.Running, "job"), display.CountPhrase(jobs.InFlight, "delivery", "deliveries"), jobs.Settled, deadLetters(jobs.Dead))
	var queued control.QueuedCounter
	for i := range s.Pools {
		if p := &s.Pools[i]; p.Listed(s.Warnings) {
			fmt.Fprintln(&b, poolSummary(p), waitingJobs(p, queued.Pool(p)))
			if p.Advice != "" {
				fmt.Fprintln(&b, "  Advice:", clean(p.Advice))
			}
			if len(p.DroppedResults) > 0 {
				fmt.Fprintf(&b, "  Dropped results: %s. `magne-actors logs %s` says why.\n", clean(p.DroppedResults.Summary()), clean(display.ShellWord(p.Pool)))
			}
		}
	}
	for _, p := range s.Suspended {
		pool := strings.TrimPrefix(p.ID, "router:")
		if p.HeldBy == "" && strings.HasSuffix(p.LastError, treenode.PurgeDetail) {
			fmt.Fprintf(&b, "%s is not consuming until the purge of its queue has ended\n", clean(pool))
			continue
		}
		fmt.Fprintf(&b, "%s is not consuming: paused (%s) until `magne-actors resume %s`\n", clean(pool), clean(p.LastError), clean(toResume(pool, p.HeldBy)))
	}
	for _, w := range s.Warnings {
		fmt.Fprintf(&b, "\n%s\n  %s\n", Warning(w), clean(w.Remedy))
	}
	if len(s.Problems) == 0 {
		return b.String()
	}
	b.WriteByte('\n')
	g := grid{columns: []column{{title: "ID"}, {title: "KIND"}, {title: "STATE", health: true}, {title: "LAST-ERROR"}}}
	for _, p := range s.Problems {
		g.rows = append(g.rows, row{health: control.StateHealth(p.State), cells: []string{clean(p.ID), clean(p.Kind), clean(p.State), clean(p.LastError)}})
	}
	g.write(&b, o)
	return b.String()
}

// toResume returns the arguments for the `resume` command that ends a pause. heldBy is that of
// the pool's router.
func toResume(pool, heldBy string) string {
	if heldBy != treenode.HeldByFleet {
		return pool
	}
	pool, _, _ = strings.Cut(pool, "@") // --all takes pool names without a replica number
	return pool + " --all"
}

// pausedPools counts a pool once, however many replicas it is paused in.
func pausedPools(s *control.Status) int {
	pools := map[string]bool{}
	for _, p := range s.Suspended {
		router, _, _ := strings.Cut(p.ID, "@")
		pools[router] = true
	}
	return len(pools)
}
