package web

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"

	"github.com/magne-actors/magne-actors/internal/program/control"
)

// Proxy serves the web UI of an instance on a loopback port, by forwarding requests to the
// instance's control socket. The command ui uses it.
type Proxy struct {
	gate     *Gate
	listener net.Listener
}

// NewProxy listens on a port of 127.0.0.1, or on a free port if port is 0. The caller must call Close.
func NewProxy(ctx context.Context, port uint16) (*Proxy, error) {
	g := &Gate{Address: fmt.Sprintf("127.0.0.1:%d", port), Token: rand.Text(), ticket: newTicket()}
	l, err := g.listen(ctx)
	if err != nil {
		return nil, err
	}
	g.Address = l.Addr().String()
	return &Proxy{gate: g, listener: l}, nil
}

// Links returns two sign-in links. The first works for anybody, as long as the Proxy runs. The second may be
// put on a command line: it works once, for a short time, and only for this user and root.
func (p *Proxy) Links() (reusable, singleUse string) {
	link := p.gate.URL() + "sign-in?token="
	return link + p.gate.Token, link + p.gate.ticket.text
}

// Serve forwards requests to the instance until ctx ends.
func (p *Proxy) Serve(ctx context.Context, instance control.Client) error {
	return control.AnswerOn(ctx, p.listener, &http.Server{Handler: p.gate.Before(relay(instance))}, slog.New(slog.DiscardHandler))
}

// Close releases the port.
func (p *Proxy) Close() error { return p.listener.Close() }

// relay forwards requests to the instance. It avoids httputil.ReverseProxy, which would add about 100
// kB to the binary for features that the web UI does not use.
func relay(client control.Client) http.Handler {
	transport := client.Transport()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		extendDeadlines(w)
		out := r.Clone(r.Context())
		out.URL.Scheme = "http"
		out.URL.Host = r.Host
		out.RequestURI = ""
		answer, err := transport.RoundTrip(out)
		if err != nil {
			http.Error(w, "The instance is unreachable. Is `magne-actors run` running?", http.StatusBadGateway)
			return
		}
		defer answer.Body.Close()
		maps.Copy(w.Header(), answer.Header)
		w.WriteHeader(answer.StatusCode)
		if _, err := io.Copy(w, answer.Body); err != nil {
			panic(http.ErrAbortHandler) // abort the response, so that a partial download does not look complete
		}
	})
}
