package library

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/control/operator"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// overrides holds the settings that pools had before an operator first changed them. Comparing with the
// options instead would also report the changes that the program makes itself.
type overrides struct {
	workers    sync.Map // of int64, by pool name
	watermarks sync.Map // of watermarks, by pool name
}

type watermarks struct{ high, low int64 }

// do carries out an operator's command.
func (s *Server) do(ctx context.Context, c control.Command) (control.Result, error) {
	before := s.system.Stats()
	r, err := operator.Do(ctx, s.system, c)
	i := slices.IndexFunc(before, func(p actors.PoolStats) bool { return p.Pool == c.On })
	switch {
	case err != nil || i < 0:
	case c.Verb == "scale":
		s.overrides.workers.LoadOrStore(c.On, before[i].Size)
	case c.Verb == "limit":
		s.overrides.watermarks.LoadOrStore(c.On, watermarks{before[i].High, before[i].Low})
	}
	return r, err
}

// overridden returns a warning for each pool that an operator has changed by command.
func (s *Server) overridden() (all []supervisor.Warning) {
	for _, p := range s.system.Stats() {
		if change := s.overrides.describe(&p); change != "" {
			all = append(all, supervisor.Warning{
				Kind: warning.PoolOverridden, Name: p.Pool, Cause: "An operator has changed the pool: " + change + ".",
				Remedy: "Undo the command, or change the program's options. A restart returns to the earlier value.",
			})
		}
	}
	return all
}

func (o *overrides) describe(p *actors.PoolStats) string {
	if was, changed := o.workers.Load(p.Pool); changed && was != p.Size {
		return fmt.Sprintf("`scale` has set its workers to %d instead of %d", p.Size, was)
	}
	stored, _ := o.watermarks.Load(p.Pool)
	if was, changed := stored.(watermarks); changed && was != (watermarks{p.High, p.Low}) {
		return fmt.Sprintf("`limit` has set its watermarks to %d/%d instead of %d/%d", p.High, p.Low, was.high, was.low)
	}
	return ""
}
