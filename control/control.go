package control

import (
	"context"
	"encoding/json"
	"log/slog"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/control/operator"
)

// Options of [Serve] beside the socket.
type Options struct {
	Broker *embedded.Broker // inside this process; nil: none
	Logger *slog.Logger     // nil: silent
}

// Serve answers on the unix socket at path until ctx ends, and returns nil then. It returns an
// error at once when it cannot listen there, as when another process does. docs/control-api.md
// describes the answers.
func Serve(ctx context.Context, path string, s *actors.System, o Options) error {
	source := operator.Source(s)
	source.Events = new(control.Events)
	defer s.Watch(source.Events.Add)()
	if b := o.Broker; b != nil {
		source.Broker, source.DialBroker = func() any { return b.Status() }, b.Dial
		source.Configuration = func() (*control.Configuration, error) { return configuration(s) }
	}
	return control.Serve(ctx, path, source, o.Logger)
}

// configuration tells the commands that work on the broker which queues there are, as a
// magne.yaml would: JSON is YAML.
func configuration(s *actors.System) (*control.Configuration, error) {
	pools := map[string]any{}
	for _, p := range s.Stats() {
		pools[p.Pool] = map[string]string{"queue": p.Queue}
	}
	text, err := json.Marshal(map[string]any{"version": 1, "pools": pools})
	return &control.Configuration{File: "/magne.yaml", Text: text, Environment: []string{}, SocketOnly: true}, err
}
