package actors

import (
	"github.com/magne-actors/magne-actors/internal/private"
)

// Options returns the options with their defaults, and the current pools. Only magne-actors itself can call it.
func (s *System) Options(private.Access) Options {
	o := s.opts
	o.Pools = nil
	for _, p := range s.pools.all() {
		o.Pools = append(o.Pools, p.Pool)
	}
	return o
}
