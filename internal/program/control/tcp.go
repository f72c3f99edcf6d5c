package control

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
)

// TCP configures the address and authentication of ServeTCP.
type TCP struct {
	// HideJobs denies ReadToken the records of jobs.
	HideJobs bool

	Address string // host:port
	Token   string // bearer token that grants full access
	// ReadToken is an optional bearer token for read-only requests.
	ReadToken string
	// Tokens, if not nil, is called for each request and replaces Token and ReadToken.
	Tokens func() (token, read string)
	// Page is the optional web UI, served at / and below PagePath. It does its own authentication.
	Page http.Handler
	// PagePrefix is a path prefix that a proxy may leave on requests for Page, such as /jobs.
	PagePrefix string
	// TLS holds the certificate. If it is nil, all traffic, including the token, is unencrypted.
	TLS *tls.Config
}

// ServeTCP serves the control API on a TCP address to clients that send the token. It offers every
// route of Serve, including profiles, except the configuration, the storage, AMQP connections and stop. It
// returns nil when ctx ends. It returns an error immediately if there is no token or it cannot listen. log may be
// nil; the token is never logged.
func ServeTCP(ctx context.Context, t TCP, src Source, log *slog.Logger) error {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	l, err := t.listen(ctx)
	if err != nil {
		return err
	}
	if t.TLS == nil && !isLoopback(l.Addr()) {
		log.Warn("the control address has no TLS: its token is sent in plain text", "address", l.Addr().String())
	}
	return t.serve(ctx, l, src, log)
}

// CheckTCP says whether ServeTCP could listen now, so that a wrong address
// is known before any actor is started.
func CheckTCP(ctx context.Context, t TCP) error {
	l, err := t.listen(ctx)
	if err != nil {
		return err
	}
	return l.Close()
}

func (t TCP) serve(ctx context.Context, l net.Listener, src Source, log *slog.Logger) error {
	src.Configuration = nil
	src.DialBroker = nil
	src.Page = nil
	src.Stop = nil
	src.Storage = nil
	log.Info("control address open", "address", l.Addr().String(), "tls", t.TLS != nil)
	if err := AnswerOn(ctx, l, &http.Server{Handler: t.guard(newHandler(ctx, src))}, log); err != nil {
		return fmt.Errorf("control: serve %s: %w", t.Address, err)
	}
	return nil
}

func (t TCP) listen(ctx context.Context) (net.Listener, error) {
	if t.Token == "" {
		return nil, fmt.Errorf("control: listen on %s: no token: anyone who can reach the address would have full control; set control.token", t.Address)
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", t.Address)
	if err != nil {
		return nil, fmt.Errorf("control: %w", err)
	}
	if t.TLS == nil {
		return l, nil
	}
	config := t.TLS.Clone()
	config.NextProtos = []string{"http/1.1"}
	return tls.NewListener(l, config), nil
}

func isLoopback(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// guard passes a request to h only if its bearer token permits it.
func (t TCP) guard(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		scheme, given, _ := strings.Cut(r.Header.Get("Authorization"), " ")
		token := t.Token
		read := t.ReadToken
		if t.Tokens != nil {
			token, read = t.Tokens()
		}
		bears := func(token string) bool { return strings.EqualFold(scheme, "Bearer") && IsToken(given, token) }
		reads := (r.Method == http.MethodGet || r.Method == http.MethodHead) && !strings.HasPrefix(r.URL.Path, "/debug/")
		switch {
		case t.Page != nil && (isPage(r.URL.Path, "") || isPage(r.URL.Path, t.PagePrefix)):
			t.Page.ServeHTTP(w, r)
		case !bears(token) && bears(read) && t.HideJobs && strings.HasPrefix(r.URL.Path, jobsPath):
			write(w, http.StatusForbidden, problem{Error: "job records contain arguments and results, which control.web.bodies hides: use control.token"})
		case bears(token), bears(read) && reads:
			h.ServeHTTP(w, r)
		case bears(read):
			write(w, http.StatusForbidden, problem{Error: "this token is read-only: changes and profiles need control.token"})
		default:
			w.Header().Set("WWW-Authenticate", `Bearer realm="magne-actors"`)
			w.Header().Set("Connection", "close")
			write(w, http.StatusUnauthorized, problem{Error: ErrDenied.Error()})
		}
	})
}

// IsToken reports whether given equals token. An empty token never matches. It compares fixed-length
// digests in constant time, so that timing reveals nothing about the token.
func IsToken(given, token string) bool {
	got := sha256.Sum256([]byte(strings.TrimSpace(given)))
	want := sha256.Sum256([]byte(token))
	return token != "" && subtle.ConstantTimeCompare(want[:], got[:]) == 1
}

// checkAddress validates a client's address and splits it into scheme and host:port.
func checkAddress(address string) (scheme, host string, err error) {
	scheme, host, found := strings.Cut(address, "://")
	if !found {
		scheme = "http"
		host = address
	}
	host = strings.TrimSuffix(host, "/")
	if scheme != "http" && scheme != "https" {
		return "", "", fmt.Errorf("control: address %q: %w: it is host:port, http://host:port or https://host:port", address, ErrAddress)
	}
	if _, port, err := net.SplitHostPort(host); err != nil || port == "" {
		return "", "", fmt.Errorf("control: address %q: %w: it has no port", address, ErrAddress)
	}
	return scheme, host, nil
}

// isPage reports whether path belongs to the web UI under the given prefix.
func isPage(path, prefix string) bool {
	return path == prefix || path == prefix+"/" || strings.HasPrefix(path+"/", prefix+PagePath)
}
