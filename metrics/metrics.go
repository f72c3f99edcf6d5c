package metrics

import (
	"runtime/debug"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/control/metrics"
)

// New collects the metrics of s. It may run already: restarts and events count from now on.
func New(s *actors.System) prometheus.Collector {
	c := metrics.New(metrics.Source{Version: version(), Stats: s.Stats, Tree: s.Tree, Reconnects: s.Reconnects, Fleet: s.Fleet().Status})
	s.Watch(c.Observe)
	c.Meet(s.Tree())
	return c
}

// module is this one, as go.mod of a program has it.
const module = "github.com/magne-actors/magne-actors"

// version is that of magne-actors, not of the program.
func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "(devel)"
	}
	for _, m := range info.Deps {
		if m.Path == module {
			return m.Version
		}
	}
	return info.Main.Version
}
