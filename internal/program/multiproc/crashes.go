package multiproc

import (
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Replicas raise a warning after leastCrashes crashes within crashWindow, as workers do.
const (
	leastCrashes = 3
	crashWindow  = 10 * time.Minute
)

// crash is an exit of a replica that nobody asked for.
type crash struct {
	at   time.Time
	text string // names the replica, and says how it ended
	exit osproc.Exit
}

// noteCrash records a crash of the replica, and forgets those that are too old to count.
func (m *replica) noteCrash(exit osproc.Exit, err error) {
	now := time.Now()
	before := m.g.warnings(now)
	m.crashes.Store(new(append(m.recentCrashes(now), crash{now, err.Error(), exit})))
	if all := m.g.warnings(now); len(all) > len(before) {
		m.g.log.Warn("replicas keep crashing", "kind", all[0].Kind, "name", all[0].Name, "cause", all[0].Cause, "remedy", all[0].Remedy)
	}
}

func (m *replica) recentCrashes(now time.Time) []crash {
	list := m.crashes.Load()
	if list == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(*list), func(c crash) bool { return now.Sub(c.at) > crashWindow })
}

// warnings returns the warning about replicas that keep crashing, if they do. It reads only atomics.
func (g *Group) warnings(now time.Time) []supervisor.Warning {
	var all []crash
	for _, m := range g.replicas {
		all = append(all, m.recentCrashes(now)...)
	}
	if len(all) < leastCrashes {
		return nil
	}
	last := slices.MaxFunc(all, func(a, b crash) int { return a.at.Compare(b.at) })
	remedy := "Run `magne-actors inspect copies` to see their last output."
	if last.exit.Cause == osproc.Signaled && last.exit.Signal == syscall.SIGKILL {
		remedy += " A replica killed by SIGKILL has often run out of memory."
	}
	return []supervisor.Warning{{
		Kind: warning.ReplicasCrashing, Name: "copies", Remedy: remedy,
		Cause: fmt.Sprintf("Replicas have crashed %d times in the last %s. Last crash: %s", len(all), display.Span(crashWindow), last.text),
	}}
}
