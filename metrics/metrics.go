package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/program/control/metrics"
	"github.com/magne-actors/magne-actors/internal/version"
)

// New returns a collector for the metrics of s. If s is already running, restarts and events are
// counted from this call on.
func New(s *actors.System) prometheus.Collector {
	c := metrics.New(metrics.Source{
		Version: version.Current(), Stats: s.Stats, Tree: s.Tree, Reconnects: s.Reconnects, Fleet: s.Fleet().Status, Store: s.Store(),
		FailingSchedules: func() int { return s.FailingSchedules() },
	})
	s.Watch(c.Observe)
	c.Meet(s.Tree())
	return c
}
