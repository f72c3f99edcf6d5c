package web

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/control"
)

// policy allows the page's own files, and nothing that is written into its HTML.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// Gate decides who may see the page at a TCP address. Without any token everybody is a guest,
// so it is for the caller to keep such a Gate on loopback.
type Gate struct {
	Address          string      // host:port
	TLS              *tls.Config // nil: plain
	Hosts            []string    // names of proxies before it
	Token, ReadToken string
	// Tokens, if not nil, is called for each request and replaces Token and ReadToken.
	Tokens func() (token, read string)

	// Of the command ui: Token may stand in a link, and so may ticket, once.
	ticket string
	used   atomic.Bool
}

// URL is where a browser finds the page.
func (g *Gate) URL() string {
	if g.TLS != nil {
		return "https://" + g.Address + root
	}
	return "http://" + g.Address + root
}

func (g *Gate) listen(ctx context.Context) (net.Listener, error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", g.Address)
	if err != nil {
		return nil, fmt.Errorf("page: %w", err)
	}
	if g.TLS != nil {
		l = tls.NewListener(l, g.TLS)
	}
	return l, nil
}

// Check says whether Serve could listen now. A Gate without an address need not.
func (g *Gate) Check(ctx context.Context) error {
	if g.Address == "" {
		return nil
	}
	l, err := g.listen(ctx)
	if err != nil {
		return err
	}
	return l.Close()
}

// Serve answers at the address until ctx ends, and returns nil then.
func (g *Gate) Serve(ctx context.Context, page http.Handler, log *slog.Logger) error {
	l, err := g.listen(ctx)
	if err != nil {
		return err
	}
	return control.AnswerOn(ctx, l, &http.Server{Handler: g.Before(page)}, log)
}

// Before returns page for those who may see it, and a way to sign in for the others.
func (g *Gate) Before(page http.Handler) http.Handler {
	form := parse(time.Now, "sign-in")
	ask := func(w http.ResponseWriter, next string, wrong bool) {
		render(w, http.StatusUnauthorized, form, "sign-in", map[string]any{"Next": next, "Wrong": wrong, "Link": g.ticket != ""})
	}
	mux := http.NewServeMux()
	mux.Handle("GET /{$}", http.RedirectHandler(root, http.StatusSeeOther))
	mux.HandleFunc("GET "+root+"static/{name}", static)
	mux.HandleFunc("POST "+root+"sign-out", g.signOut)
	mux.HandleFunc(root+"sign-in", func(w http.ResponseWriter, r *http.Request) {
		if !g.signIn(w, r) {
			ask(w, r.FormValue("next"), r.FormValue("token") != "")
		}
	})
	mux.HandleFunc(root, func(w http.ResponseWriter, r *http.Request) {
		if who, known := g.visitor(r); known {
			page.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), visitorKey{}, who)))
		} else {
			ask(w, r.URL.RequestURI(), false)
		}
	})
	return guarded(g.named(mux))
}

// named refuses names that are not ours: a site can have its own name lead to 127.0.0.1, and a
// browser would then let it read the answers.
func (g *Gate) named(h http.Handler) http.Handler {
	nameOf := func(host string) string { return strings.ToLower((&url.URL{Host: host}).Hostname()) }
	ours := []string{"localhost", nameOf(g.Address)}
	for _, host := range g.Hosts {
		ours = append(ours, nameOf(host))
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := nameOf(r.Host)
		certified := r.TLS != nil && strings.EqualFold(r.TLS.ServerName, name) // the browser has held our certificate against it
		if !certified && net.ParseIP(name) == nil && !slices.Contains(ours, name) {
			http.Error(w, fmt.Sprintf("The page is not served under the name %q. If that is your proxy, add it to control.web.hosts.", name), http.StatusMisdirectedRequest)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// guarded refuses forms of other origins, and tells browsers to trust nothing but our files.
func guarded(h http.Handler) http.Handler {
	h = http.NewCrossOriginProtection().Handler(http.MaxBytesHandler(h, maxForm))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		header := w.Header()
		header.Set("Content-Security-Policy", policy)
		header.Set("X-Content-Type-Options", "nosniff")
		header.Set("Referrer-Policy", "same-origin")
		header.Set("Cross-Origin-Opener-Policy", "same-origin")
		header.Set("Cache-Control", "no-store")
		h.ServeHTTP(w, r)
	})
}
