package actors

import "context"

// Ping blocks until the root supervisor has handled a message, or ctx ends. A nil result shows that
// the runtime is making progress; see supervisor.System.Ping.
func (s *System) Ping(ctx context.Context) error { return s.system.Ping(ctx) }
