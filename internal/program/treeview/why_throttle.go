package treeview

import (
	"fmt"
	"strings"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/fleet/throttle"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/supervisor"
)

// stored returns a sentence for each limit for which jobs wait in the job store, except the one that throttled covers.
func stored(n *supervisor.Node) (lines []string) {
	for _, name := range control.Backlog(n.Backlog).Limits() {
		if n.Throttle == nil || n.Throttle.Name != name {
			lines = append(lines, display.CountPhrase(n.Backlog[name], "job waits", "jobs wait")+" for "+control.LimitText(name)+".")
		}
	}
	return lines
}

// throttled returns the sentences about a router's throttle, or nil if it has none.
func throttled(n *supervisor.Node) (lines []string) {
	t := n.Throttle
	if t == nil {
		return nil
	}
	who := "No job waits"
	if waiting := max(t.Waiting, n.Backlog[t.Name]); waiting > 0 {
		who = display.CountPhrase(waiting, "job waits", "jobs wait")
	}
	if t.Rate == 0 && t.Running == 0 { // the rate limits of a Celery application, which differ by task
		return []string{who + " for a rate_limit. Each task's limit applies to this instance alone."}
	}
	var parts []string
	if t.Burst > 0 {
		parts = append(parts, fmt.Sprintf("%d of the burst permits", t.BurstParts))
	}
	if t.Running > 0 {
		parts = append(parts, fmt.Sprintf("%d of the concurrency permits", t.RunningParts))
	}
	text := fmt.Sprintf("%s for the throttle %s: %v, over all instances.", who, t.Name, throttle.Limit{Rate: t.Rate, Burst: t.Burst, Running: t.Running, Per: t.Per})
	if t.Per == "" {
		text += " This pool has " + strings.Join(parts, " and ") + "."
	}
	lines = append(lines, text)
	if t.Problem != "" {
		lines = append(lines, "The limit is temporarily lower: "+t.Problem+".")
	}
	return lines
}
