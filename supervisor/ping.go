package supervisor

import "context"

// ping is a request that does nothing except get a reply. Its value is the request number.
type ping int

func (ping) isEvent() {}

// Ping sends a message to the root supervisor and blocks until that replies or ctx ends. A nil error
// shows that the root is alive and that actors are being scheduled, but says nothing about the actors
// below the root. Before and after Run, the error wraps ErrNotRunning.
func (s *System) Ping(ctx context.Context) error {
	root := s.root.Load()
	if root == nil {
		return wrapOp("ping", ErrNotRunning)
	}
	_, err := s.ask(ctx, root, func(req int) event { return ping(req) })
	return wrapOp("ping", err)
}
