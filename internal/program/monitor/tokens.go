package monitor

import (
	"cmp"
	"errors"
	"log/slog"
	"net/url"
	"sync"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/web"
)

// tokenSource gives the control API and the web UI their tokens. It reads token files for each
// request, so a replaced token stops working immediately.
type tokenSource struct {
	file *config.File
	log  *slog.Logger

	mu          sync.Mutex
	token, read config.Secret // the last valid tokens
	problem     string        // the last problem that was logged
}

func newTokenSource(f *config.File, log *slog.Logger) *tokenSource {
	return &tokenSource{file: f, log: log, token: f.Control.Token, read: f.Control.ReadToken}
}

// current keeps the previous token while its file is unusable, as it is while it is being written.
func (t *tokenSource) current() (token, read string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	next, err := t.file.CurrentToken()
	nextRead, readErr := t.file.CurrentReadToken()
	next = cmp.Or(next, t.token)
	nextRead = cmp.Or(nextRead, t.read)
	err = errors.Join(err, readErr)
	if next != "" && next == nextRead {
		next = t.token
		nextRead = t.read
		err = errors.New("control.read_token is the same as control.token: give it another value")
	}
	if next != t.token || nextRead != t.read {
		t.token = next
		t.read = nextRead
		t.log.Info("a token file has changed: the previous token is no longer valid")
	}
	if err == nil {
		t.problem = ""
	} else if t.problem != err.Error() {
		t.problem = err.Error()
		t.log.Error("cannot use a token file: the previous token stays valid until the file is corrected", "err", err)
	}
	return t.token.Reveal(), t.read.Reveal()
}

// Tokens returns the function that gives the current tokens of a configuration.
func Tokens(f *config.File, log *slog.Logger) func() (token, read string) {
	return newTokenSource(f, log).current
}

// GateOf returns the web UI's authentication for TCP. Its address is empty if the web UI is not served there.
func GateOf(f *config.File) *web.Gate {
	c := &f.Control
	if c.WebAddress() == "" {
		return &web.Gate{}
	}
	g := &web.Gate{Address: c.WebAddress(), TLS: c.TLS.ServerTLS(), Hosts: c.Web.Hosts, Token: c.Token.Reveal(), ReadToken: c.ReadToken.Reveal()}
	if c.Web.URL != "" {
		g.Public, _ = url.Parse(c.Web.URL) // the configuration has validated it
	}
	return g
}
