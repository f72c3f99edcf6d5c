package treeview

import (
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Events renders one line for each event: its time, type, node, the node's generation if known, and
// the reason.
func Events(list []control.Event, o Options) string {
	g := grid{columns: []column{{title: "TIME", usual: 24}, {title: "EVENT", health: true, usual: 15}, {title: "NODE", usual: 20}, {title: "GENERATION", figures: true}, {title: "WHY"}}}
	for _, e := range list {
		g.rows = append(g.rows, row{health: eventHealth(e.Type), cells: []string{
			e.Time.UTC().Format("2006-01-02T15:04:05.000Z"), clean(string(e.Type)), clean(e.ID), orNone(int64(e.Generation), strconv.Itoa(e.Generation)), clean(reasonOf(e)),
		}})
	}
	var b strings.Builder
	g.write(&b, o)
	return b.String()
}

func reasonOf(e control.Event) string {
	switch {
	case e.Type == supervisor.EventBackoff:
		return "restarts after " + e.Delay.Round(time.Millisecond).String()
	case e.Error != "":
		return e.Error
	}
	return e.Reason
}

func eventHealth(t supervisor.EventType) control.Health {
	switch t {
	case supervisor.EventFailed, "crashed", supervisor.EventGaveUp, supervisor.EventParked:
		return control.Failed
	case supervisor.EventKilled, supervisor.EventAbandoned, supervisor.EventBackoff, "connection_lost", "not_consuming", "suspended":
		return control.Degraded
	default:
		return control.Healthy
	}
}

// Tasks renders one line for each running task.
func Tasks(list []control.Task, now time.Time, o Options) string {
	g := grid{columns: []column{{title: "POOL"}, {title: "WORKER"}, {title: "AGE", figures: true}, {title: "ATTEMPT", figures: true}, {title: "TASK"}, {title: "ID"}}}
	for _, t := range list {
		id := clean(t.ID)
		if words := taskNotes(t); words != "" {
			id = strings.TrimSpace(id + " (" + words + ")")
		}
		g.rows = append(g.rows, row{cells: []string{
			clean(t.Pool), clean(t.Worker), display.Age(now.Sub(t.Since)), strconv.Itoa(t.Attempt), clean(t.Name), id,
		}})
	}
	var b strings.Builder
	g.write(&b, o)
	return b.String()
}

// taskNotes lists what is unusual about a task: abandoned, suspected of crashing workers, or running
// alone.
func taskNotes(t control.Task) string {
	var words []string
	if t.Abandoned {
		words = append(words, "abandoned")
	}
	if t.Lost > 0 {
		words = append(words, "suspect: "+display.Count(t.Lost, "worker")+" died while running it")
	}
	if t.Alone {
		words = append(words, "runs alone")
	}
	return strings.Join(words, ", ")
}
