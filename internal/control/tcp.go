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

// TCP says where ServeTCP listens and who may ask.
type TCP struct {
	Address string // host:port
	Token   string // that each request must bear
	// ReadToken, if there is one, does for requests that change nothing.
	ReadToken string
	// Tokens, if not nil, is called for each request and replaces Token and ReadToken.
	Tokens func() (token, read string)
	// Page, if there is one, answers / and below PagePath. It has its own sign-in.
	Page http.Handler
	// TLS has the certificate. Without it the token and all else goes in plain text.
	TLS *tls.Config
}

// ServeTCP answers on a TCP address what Serve answers on a socket, to those who
// bear the token: every route, the profiles too, but for the configuration and
// connections with the broker. It returns nil when ctx ends, and an error at once when there
// is no token, or when it cannot listen there. log may be nil; the token is not logged.
func ServeTCP(ctx context.Context, t TCP, src Source, log *slog.Logger) error {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	l, err := t.listen(ctx)
	if err != nil {
		return err
	}
	if t.TLS == nil && !isLoopback(l.Addr()) {
		log.Warn("the control address has no TLS: whoever reads the network reads its token", "address", l.Addr().String())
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
	src.Configuration, src.DialBroker, src.Page = nil, nil, nil
	log.Info("control address open", "address", l.Addr().String(), "tls", t.TLS != nil)
	if err := AnswerOn(ctx, l, &http.Server{Handler: t.guard(newHandler(ctx, src))}, log); err != nil {
		return fmt.Errorf("control: serve %s: %w", t.Address, err)
	}
	return nil
}

func (t TCP) listen(ctx context.Context) (net.Listener, error) {
	if t.Token == "" {
		return nil, fmt.Errorf("control: listen on %s: no token: who can reach it could do everything; set control.token", t.Address)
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

// guard answers only requests that bear a token that is good for them.
func (t TCP) guard(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		scheme, given, _ := strings.Cut(r.Header.Get("Authorization"), " ")
		token, read := t.Token, t.ReadToken
		if t.Tokens != nil {
			token, read = t.Tokens()
		}
		bears := func(token string) bool { return strings.EqualFold(scheme, "Bearer") && IsToken(given, token) }
		reads := (r.Method == http.MethodGet || r.Method == http.MethodHead) && !strings.HasPrefix(r.URL.Path, "/debug/")
		switch {
		case t.Page != nil && (r.URL.Path == "/" || strings.HasPrefix(r.URL.Path+"/", PagePath)):
			t.Page.ServeHTTP(w, r)
		case bears(token), bears(read) && reads:
			h.ServeHTTP(w, r)
		case bears(read):
			write(w, http.StatusForbidden, problem{Error: "this token may only look: control.token may change things and take profiles"})
		default:
			w.Header().Set("WWW-Authenticate", `Bearer realm="magne-actors"`)
			w.Header().Set("Connection", "close")
			write(w, http.StatusUnauthorized, problem{Error: ErrDenied.Error()})
		}
	})
}

// IsToken reports whether somebody has given the token; nobody has an empty one. It compares
// digests: their lengths are equal, so that the time tells nothing of the token.
func IsToken(given, token string) bool {
	got, want := sha256.Sum256([]byte(strings.TrimSpace(given))), sha256.Sum256([]byte(token))
	return token != "" && subtle.ConstantTimeCompare(want[:], got[:]) == 1
}

// checkAddress refuses what a client cannot dial.
func checkAddress(address string) (scheme, host string, err error) {
	scheme, host, found := strings.Cut(address, "://")
	if !found {
		scheme, host = "http", address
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
