package treeview

import (
	"fmt"
	"strconv"
	"strings"
	"time"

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

// held returns the sentences about a router's held keys.
func held(n *supervisor.Node) (lines []string) {
	for _, h := range n.Holds {
		switch {
		case !h.RateLimited:
			lines = append(lines, fmt.Sprintf("An application or operator holds %s. `magne-actors throttle holds` lists the holds, and `throttle release` ends one.", heldKeys(h)))
		case len(h.Keys) > 0 || n.Throttle == nil || n.Throttle.Name != h.Throttle: // otherwise throttled has said it all
			lines = append(lines, fmt.Sprintf("RateLimited holds %s.", heldKeys(h)))
		}
	}
	return lines
}

func heldKeys(h supervisor.Holds) string {
	var keys []string
	for _, key := range h.Keys {
		keys = append(keys, strconv.Quote(key))
	}
	end := h.FirstEnd.UTC().Format(time.RFC3339)
	switch {
	case h.Count == 1 && len(keys) == 1:
		return fmt.Sprintf("the key %s of the throttle %s until %s", keys[0], h.Throttle, end)
	case h.Count == 1:
		return fmt.Sprintf("1 key of the throttle %s until %s", h.Throttle, end)
	case len(keys) == 0:
		return fmt.Sprintf("%s of the throttle %s, the first until %s", display.Quantity(h.Count, "key"), h.Throttle, end)
	case len(keys) < h.Count:
		keys = append(keys, fmt.Sprint("and ", display.Number(h.Count-len(keys)), " more"))
	}
	return fmt.Sprintf("%s of the throttle %s (%s), the first until %s", display.Quantity(h.Count, "key"), h.Throttle, strings.Join(keys, ", "), end)
}
