package control

import (
	"context"
	"encoding/json"
	"log/slog"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/control/operator"
)

// Options are the optional settings of [Serve].
type Options struct {
	Broker *embedded.Broker // the embedded broker of this process, or nil
	Logger *slog.Logger     // nil disables logging
}

// Serve serves the control API on the unix socket at path until ctx ends, and then returns nil. It
// returns an error immediately if it cannot listen, for example because another process is listening
// there. docs/reference/control-api.md describes the API.
func Serve(ctx context.Context, path string, s *actors.System, o Options) error {
	var source control.Source
	operator.Connect(&source, s)
	source.Events = new(control.Events)
	defer s.Watch(source.Events.Add)()
	if b := o.Broker; b != nil {
		source.Broker = func() any { return b.Status() }
		source.DialBroker = b.Dial
		source.Configuration = func() (*control.Configuration, error) { return configuration(s) }
	}
	return control.Serve(ctx, path, source, o.Logger)
}

// configuration generates a minimal magne.yaml that lists the pools' queues, for the commands that
// work on the broker. It is encoded as JSON, which is valid YAML.
func configuration(s *actors.System) (*control.Configuration, error) {
	pools := map[string]any{}
	for _, p := range s.Stats() {
		pools[p.Pool] = map[string]string{"queue": p.Queue}
	}
	text, err := json.Marshal(map[string]any{"version": 1, "pools": pools})
	return &control.Configuration{File: "/magne.yaml", Text: text, Environment: []string{}, SocketOnly: true}, err
}
