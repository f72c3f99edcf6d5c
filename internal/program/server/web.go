package server

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"os"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/server/health"
	"github.com/magne-actors/magne-actors/internal/program/server/web"
)

// webID is the node that serves the web UI if that has its own address.
const webID = "control:web"

// lengthsFresh is how long the web UI reuses its counts of dead letters and delayed jobs. There are
// about a hundred delay queues to ask about.
const lengthsFresh = 15 * time.Second

// serveControl passes the servers of the control API and the web UI to serve.
func (in *instance) serveControl(socket string, tcp control.TCP, serve func(id string, run func(context.Context) error)) {
	made := sync.OnceValue(in.newPage) // created on the first request, so that it costs nothing if nobody opens it
	in.source.Page = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { made().ServeHTTP(w, r) })
	gate := gateOf(in.config)
	tokens := newTokenSource(in.config, in.log)
	tcp.Tokens = tokens.current
	gate.Tokens = tokens.current
	if gate.Address != "" && gate.Address == tcp.Address {
		tcp.Page = gate.Before(in.source.Page)
		tcp.PagePrefix = gate.Prefix()
	}
	serve(controlID, in.api.keep(func(ctx context.Context) error { return control.Serve(ctx, socket, in.source, in.log) }))
	if tcp.Address != "" {
		serve(tcpID, in.api.keep(func(ctx context.Context) error { return control.ServeTCP(ctx, tcp, in.source, in.log) }))
	}
	if gate.Address == "" {
		return
	}
	in.log.Info("serving the web UI", "url", gate.URL())
	if tcp.Page == nil {
		serve(webID, in.api.keep(func(ctx context.Context) error { return gate.Serve(ctx, in.source.Page, in.log) }))
	}
}

// gateOf returns the web UI's authentication for TCP. Its address is empty if the web UI is not served there.
func gateOf(f *config.File) *web.Gate {
	c := &f.Control
	if isReplica() || c.WebAddress() == "" {
		return &web.Gate{}
	}
	g := &web.Gate{Address: c.WebAddress(), TLS: c.TLS.ServerTLS(), Hosts: c.Web.Hosts, Token: c.Token.Reveal(), ReadToken: c.ReadToken.Reveal()}
	if c.Web.URL != "" {
		g.Public, _ = url.Parse(c.Web.URL) // the configuration has validated it
	}
	return g
}

// askFleet calls ask with a client on a connection of its own, as the commands do.
func askFleet[R any](ctx context.Context, dialer amqp.Dialer, ask func(*fleet.Client) (R, error)) (result R, err error) {
	c, err := fleet.Dial(ctx, dialer)
	if err != nil {
		return result, err
	}
	defer c.Close(ctx)
	return ask(c)
}

func (in *instance) newPage() http.Handler {
	f := in.config
	dialer, _ := in.options.Dialer.(amqp.Dialer) // a configuration always creates this type
	dialer.ConnectionName = "magne-actors page"
	o := web.Options{
		Source: in.source, Messages: messages.Service{Dialer: dialer, WithoutStore: !in.config.HasStore()}, Logger: in.log,
		Broker: f.Broker.Address(), HideBodies: f.Control.Web != nil && !f.Control.Web.Bodies,
		Lengths: health.ProberOptions{Dial: askerOf(f, dialer), Fresh: lengthsFresh, MaxRest: lengthsFresh, Wait: glance},
	}
	host, _ := os.Hostname() // the header then has no name
	o.Instance = cmp.Or(f.Fleet.Name, host)
	o.Trees = func(ctx context.Context) (*fleet.Replies, error) {
		return askFleet(ctx, dialer, func(c *fleet.Client) (*fleet.Replies, error) { return c.All(ctx, fleet.Command{Op: fleet.OpTree}) })
	}
	o.Leader = func(ctx context.Context, cmd fleet.Command) (fleet.Answer, error) {
		return askFleet(ctx, dialer, func(c *fleet.Client) (fleet.Answer, error) { return c.Leader(ctx, cmd) })
	}
	if jobs := in.options.Store; jobs != nil {
		o.CountJobs = jobs.Count
	}
	p := web.New(o)
	// Goroutines: counts messages while a view is open; ends with the control API's servers.
	in.api.all.Go(func() { _ = p.Run(in.api.life) })
	return p
}
