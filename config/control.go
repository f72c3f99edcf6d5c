package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Web configures the web UI.
type Web struct {
	Enabled *bool    // never nil in a File that was read
	Listen  string   // host:port; see Control.WebAddress
	URL     string   // the address at which a proxy exposes the instance; empty: none
	Hosts   []string // host names under which proxies expose the web UI
	Bodies  bool     // whether message bodies are shown
}

// webAddress is the default address of the web UI.
const webAddress = "127.0.0.1:9671"

// WebAddress returns the address of the web UI, or "" if it is disabled.
func (c *Control) WebAddress() string {
	if c.Web == nil || c.Web.Enabled == nil || !*c.Web.Enabled {
		return ""
	}
	return cmp.Or(c.Web.Listen, c.Listen, webAddress)
}

// fillWeb enables the web UI by default if any other control.web key is set.
func (f *File) fillWeb() {
	if w := f.Control.Web; w != nil && w.Enabled == nil {
		w.Enabled = new(w.Listen != "" || w.URL != "" || len(w.Hosts) > 0 || f.read.given("control.web.bodies"))
	}
}

// control validates the TCP listeners and tokens of the control API, metrics and web UI.
func (c *checker) control() {
	const at = "control"
	o := &c.file.Control
	r := c.read
	c.address(at+".listen", o.Listen)
	c.address("metrics.listen", c.file.Metrics.Listen)
	c.pair(at+".tls", o.TLS.CertFile, o.TLS.KeyFile)
	switch {
	case !r.usable(at+".listen", at+".token"):
	case o.Listen != "" && o.Token == "":
		r.addError(at+".token", "missing: control.listen lets other programs restart, scale and read everything here, so it needs one; "+
			"`openssl rand -hex 32` makes one, and token: file:/path reads it from a file")
	case o.Token != "" && o.Token == o.ReadToken:
		r.addError(at+".read_token", "it is the same as control.token, which may change everything: give it another value")
	}
	checkToken(r, at+".token", o.Token)
	checkToken(r, at+".read_token", o.ReadToken)
	o.checkWeb(c)
	if o.Listen != "" && o.Listen == c.file.Metrics.Listen && r.usable(at+".listen", "metrics.listen") {
		r.addError("metrics.listen", "%s is control.listen: give it another port", o.Listen)
	}
}

func checkToken(r *reader, at string, token Secret) {
	if err := tokenMistake(token); err != nil && token != "" && r.usable(at) {
		r.addError(at, "%v", err)
	}
}

func tokenMistake(token Secret) error {
	switch {
	case strings.ContainsFunc(token.Reveal(), func(c rune) bool { return c <= ' ' || c > '~' }):
		return errors.New("it contains characters that are not allowed in an HTTP header: use letters and digits")
	case len(token) < 16:
		return errors.New("shorter than 16 characters, so that it could be guessed: `openssl rand -hex 32` makes one")
	}
	return nil
}

// CurrentToken returns control.token, reading its file again if it was given as file:PATH. It
// fails if that file cannot be read or holds no valid token.
func (f *File) CurrentToken() (Secret, error) {
	return f.currentToken("control.token", f.Control.Token)
}

// CurrentReadToken is [File.CurrentToken] for control.read_token.
func (f *File) CurrentReadToken() (Secret, error) {
	return f.currentToken("control.read_token", f.Control.ReadToken)
}

func (f *File) currentToken(at string, loaded Secret) (Secret, error) {
	if f.read == nil || f.read.files[at] == "" {
		return loaded, nil
	}
	text, err := readSecret(f.read.files[at])
	if err = cmp.Or(err, tokenMistake(Secret(text))); err != nil {
		return "", fmt.Errorf("%s: %w", at, err)
	}
	return Secret(text), nil
}

// checkWeb rejects a web UI that other machines could reach without a token or without TLS.
func (c *Control) checkWeb(check *checker) {
	const at = "control.web"
	r := check.read
	address := c.WebAddress()
	if address == "" {
		return
	}
	check.address(at+".listen", c.Web.Listen)
	if c.Web.URL != "" && r.usable(at+".url") && !isPublicURL(c.Web.URL) {
		r.addError(at+".url", "write it like https://example.com/jobs/: without a user, query or fragment, and with only letters, digits and - _ . ~ in the path")
	}
	switch {
	case !r.usable(at+".listen", at+".url", "control.listen", "control.token", "control.read_token", "control.tls"):
	case (isRemote(address) || len(c.Web.Hosts) > 0 || c.Web.URL != "") && c.Token == "" && c.ReadToken == "":
		r.addError(at, "other machines can reach the web UI, so it needs control.token or control.read_token: `openssl rand -hex 32` makes one")
	case isRemote(address) && c.TLS == (Certificate{}) && !strings.HasPrefix(c.Web.URL, "https://"):
		r.addError(at, "other machines can reach %s, and tokens and jobs would cross the network in the clear: set control.tls, or control.web.listen to a port of 127.0.0.1, "+
			"or control.web.url to the https:// address of a proxy that terminates TLS", address)
	case address != c.Listen && address == check.file.Metrics.Listen:
		r.addError(at, "%s is metrics.listen: give control.web.listen another port", address)
	}
}

// isPublicURL reports whether text is a valid control.web.url. Its path must be the same whether or
// not a proxy decodes or normalizes it.
func isPublicURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && u.Hostname() != "" && u.User == nil && !strings.ContainsAny(text, "?#%") &&
		regexp.MustCompile(`^(/[\w~-][\w.~-]*)*/?$`).MatchString(u.Path)
}

// address validates a host:port value, unless it is empty.
func (c *checker) address(at, address string) {
	if address == "" || !c.read.usable(at) {
		return
	}
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		c.read.addError(at, "%q is not host:port: write it like 127.0.0.1:9670", address)
		return
	}
	if n, _ := strconv.Atoi(port); n < 1 || n > 65535 {
		c.read.addError(at, "the port %s is not possible: it must be from 1 to 65535", port)
	}
}

// isRemote reports whether other machines may be able to reach the address. Any host name other than
// localhost counts as reachable.
func isRemote(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	if host == "localhost" {
		return false
	}
	ip, err := netip.ParseAddr(host)
	return err != nil || !ip.IsLoopback()
}

// control warns about a token that would be sent without TLS, and about control keys that have no
// effect.
func (l *linter) control() {
	c := &l.file.Control
	if c.Listen != "" && c.TLS == (Certificate{}) && isRemote(c.Listen) {
		l.read.warn("control.listen", "%s can be reached from other machines, and without control.tls the token crosses the network in the clear", c.Listen)
	}
	if c.Web != nil && slices.ContainsFunc(c.Web.Hosts, func(host string) bool { return strings.ContainsAny(host, "/*, ") }) {
		l.read.warn("control.web.hosts", "an entry matches no request: write one host name in each, like queues.example.com, without a scheme, path or wildcard")
	}
	for _, at := range []string{"control.token", "control.read_token", "control.tls"} {
		if c.Listen == "" && c.WebAddress() == "" && l.read.given(at) {
			l.read.warn(at, "not used: it applies to control.listen, which is not set")
		}
	}
}
