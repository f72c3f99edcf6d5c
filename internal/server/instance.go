package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/control/operator"
	"github.com/magne-actors/magne-actors/internal/server/framework"
)

// The nodes of the control API. No pool can have such a name.
const (
	controlID = "control"
	tcpID     = "control:tcp"
)

// instance is a System that is about to run, with what belongs to it.
type instance struct {
	file      string
	config    *config.File
	options   actors.Options
	source    control.Source
	watch     *watch
	log       *slog.Logger
	stderr    io.Writer
	changes   <-chan struct{}                                  // of the file; nil without --watch
	summarize func(context.Context, func() []actors.PoolStats) // nil without a terminal
	signals   Signals
	app       *framework.App // nil: it was not asked
	remotes   remotes

	system  *actors.System // set before it runs
	reloads *reloader
	api     *servers // of the control API
}

// tcpOf is where an instance with this configuration listens besides its socket.
func tcpOf(f *config.File) control.TCP {
	if isCopy() {
		return control.TCP{}
	}
	c := &f.Control
	return control.TCP{Address: c.Listen, Token: c.Token.Reveal(), ReadToken: c.ReadToken.Reveal(), TLS: c.TLS.ServerTLS()}
}

// runActors runs the system with its control API until it has stopped.
func runActors(ctx context.Context, in *instance, socket string, tcp control.TCP) error {
	in.source.Events = new(control.Events)
	in.options.Observe = in.source.Events.Add
	in.options.HostOptions = hostOptions(ctx, in.log)
	introduce(&in.options.Fleet)
	in.watch.attach(&in.source, &in.options)
	in.api = newServers(ctx)
	in.serveControl(socket, tcp, func(id string, run func(ctx context.Context) error) {
		in.options.Services = append(in.options.Services, actors.Service{ID: id, Kind: "control", Run: run})
	})
	var err error
	if in.system, err = actors.New(in.options); err != nil {
		return err
	}
	in.watch.system = in.system
	in.remotes.use(in.system, in.signals.stop)
	in.reloads = newReloader(in)
	in.watch.drift = in.reloads.drift.warnings
	in.offer(in.system)
	if in.summarize != nil {
		told, over := context.WithCancel(ctx)
		defer over()
		// Goroutines: the summaries for who looks at the terminal; ends with the System.
		go in.summarize(told, in.system.Stats)
	}
	return in.signals.until(ctx, in.signalled(in.stderr))
}

func (in *instance) signalled(dump io.Writer) signalled {
	return signalled{
		run: in.api.around(in.system.Run), tree: in.system.Tree,
		abort: func(os.Signal) {
			in.api.stop() // or a request that takes long would add its second to those of the stop
			in.system.Abort()
		},
		reloads: in.reloads, stopping: in.watch.notify.Stopping, log: in.log, dump: dump,
	}
}

// isControl reports whether the node serves the control API: a restart of it would
// wait for the call that asks for it to end.
func isControl(id string) bool { return id == controlID || id == tcpID }

var errOwnEnd = errors.New("the control API cannot be restarted by way of itself")

// offer fills the source with what the system can do.
func (in *instance) offer(s *actors.System) {
	src, of := &in.source, operator.Source(s)
	src.Fleet = of.Fleet
	src.Tree, src.Inspect, src.Tasks, src.Operator = of.Tree, of.Inspect, of.Tasks, control.OperatorFunc(in.do)
}

// do carries out what an operator asks for.
func (in *instance) do(ctx context.Context, o control.Order) (r control.Result, err error) {
	switch {
	case o.Verb == "reload":
		r.Changes, err = in.reloads.reload(ctx)
		return r, err
	case o.Verb == "diff":
		r.Changes, err = in.reloads.diff(ctx, o.YAML)
		return r, err
	case o.Verb == "restart" && isControl(o.On):
		return r, errOwnEnd
	}
	if r, err = operator.Do(ctx, in.system, o); err == nil && o.Verb == "cancel" {
		in.remotes.revoke(o.On)
	}
	return r, err
}
