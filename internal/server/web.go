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
	"github.com/magne-actors/magne-actors/internal/admin/messages"
	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/server/health"
	"github.com/magne-actors/magne-actors/internal/server/web"
)

// webID is the node that serves the page where that has an address of its own.
const webID = "control:web"

// lengthsFresh is how long the web UI reuses its counts of dead letters and delayed jobs. There are
// about a hundred delay queues to ask about.
const lengthsFresh = 15 * time.Second

// serveControl has serve add what answers commands and browsers.
func (in *instance) serveControl(socket string, tcp control.TCP, serve func(id string, run func(context.Context) error)) {
	made := sync.OnceValue(in.newPage) // who never opens it pays nothing
	in.source.Page = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { made().ServeHTTP(w, r) })
	gate, tokens := gateOf(in.config), newTokenSource(in.config, in.log)
	tcp.Tokens, gate.Tokens = tokens.current, tokens.current
	if gate.Address != "" && gate.Address == tcp.Address {
		tcp.Page, tcp.PagePrefix = gate.Before(in.source.Page), gate.Prefix()
	}
	serve(controlID, in.api.keep(func(ctx context.Context) error { return control.Serve(ctx, socket, in.source, in.log) }))
	if tcp.Address != "" {
		serve(tcpID, in.api.keep(func(ctx context.Context) error { return control.ServeTCP(ctx, tcp, in.source, in.log) }))
	}
	if gate.Address == "" {
		return
	}
	in.log.Info("serving the page", "url", gate.URL())
	if tcp.Page == nil {
		serve(webID, in.api.keep(func(ctx context.Context) error { return gate.Serve(ctx, in.source.Page, in.log) }))
	}
}

// gateOf says who may see the page over TCP; it has no address if nobody may.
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

// fleetTrees asks as `status --all` does, on a connection of its own.
func fleetTrees(dialer amqp.Dialer) func(context.Context) (*fleet.Replies, error) {
	return func(ctx context.Context) (*fleet.Replies, error) {
		c, err := fleet.Dial(ctx, dialer)
		if err != nil {
			return nil, err
		}
		defer c.Close(ctx)
		return c.All(ctx, fleet.Command{Op: fleet.OpTree})
	}
}

func (in *instance) newPage() http.Handler {
	f := in.config
	dialer, _ := in.options.Dialer.(amqp.Dialer) // a configuration makes no other
	dialer.ConnectionName = "magne-actors page"
	o := web.Options{
		Source: in.source, Messages: messages.Service{Dialer: dialer}, Logger: in.log,
		Broker: f.Broker.Address(), HideBodies: f.Control.Web != nil && !f.Control.Web.Bodies,
		Lengths: health.ProberOptions{Dial: askerOf(f, dialer), Fresh: lengthsFresh, MaxRest: lengthsFresh, Wait: glance},
	}
	host, _ := os.Hostname() // the header then has no name
	o.Instance, o.Trees = cmp.Or(f.Fleet.Name, host), fleetTrees(dialer)
	p := web.New(o)
	// Goroutines: counts messages while somebody looks; ends with the servers, one of which has
	// called this.
	in.api.all.Go(func() { _ = p.Run(in.api.life) })
	return p
}
