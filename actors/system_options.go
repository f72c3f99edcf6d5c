package actors

// Options returns the options with their defaults, and the current pools.
//
// It is for internal use, and may change in any release.
func (s *System) Options() Options {
	o := s.opts
	o.Pools = nil
	for _, p := range s.pools.all() {
		o.Pools = append(o.Pools, p.Pool)
	}
	return o
}
