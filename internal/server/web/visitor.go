package web

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/control"
)

// signedInFor is how long a browser is remembered.
const signedInFor = 7 * 24 * time.Hour

// role is what somebody may do; each may do what those before it may.
type role int

const (
	guest    role = iota // has no token: looks, but not at bodies
	reader               // looks at everything
	operator             // changes things
)

type visitor struct {
	role     role
	signedIn bool
}

type visitorKey struct{}

// visitorOf is whom a Gate has let in. Who has passed none has come by the control socket.
func visitorOf(r *http.Request) visitor {
	if who, ok := r.Context().Value(visitorKey{}).(visitor); ok {
		return who
	}
	return visitor{role: operator}
}

// pass is the value of the cookie: its end, signed with a token. It does not give the token
// away, outlives a restart, and is void when the token is changed.
func pass(token string, until int64) string {
	mac := hmac.New(sha256.New, []byte(token))
	fmt.Fprintf(mac, "page until %d", until)
	return fmt.Sprintf("%d.%x", until, mac.Sum(nil))
}

// cookie has the port in its name, because browsers do not keep the cookies of two ports apart.
// Lax lets the link in an alert open the page; nothing is done by a GET.
func (g *Gate) cookie(r *http.Request) *http.Cookie {
	_, port, _ := net.SplitHostPort(g.Address)
	secure := r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https://")
	return &http.Cookie{Name: "magne-actors-" + port, Path: root, HttpOnly: true, Secure: secure, SameSite: http.SameSiteLaxMode}
}

func (g *Gate) tokens() (token, read string) {
	if g.Tokens != nil {
		return g.Tokens()
	}
	return g.Token, g.ReadToken
}

func (g *Gate) visitor(r *http.Request) (who visitor, known bool) {
	full, read := g.tokens()
	if full == "" && read == "" {
		return visitor{role: guest}, true
	}
	c, err := r.Cookie(g.cookie(r).Name)
	if err != nil {
		return who, false
	}
	end, _, _ := strings.Cut(c.Value, ".")
	until, _ := strconv.ParseInt(end, 10, 64) // 0 is long ago
	by := func(token string) bool {
		return token != "" && time.Now().Unix() < until && control.IsToken(c.Value, pass(token, until))
	}
	if by(full) {
		return visitor{operator, true}, true
	}
	return visitor{reader, true}, by(read)
}

// given is the token that a request proves to have, or "".
func (g *Gate) given(r *http.Request) string {
	given := r.PostFormValue("token")
	if g.ticket != "" {
		given = r.FormValue("token")
	}
	switch full, read := g.tokens(); {
	case control.IsToken(given, full), control.IsToken(given, g.ticket) && !g.used.Swap(true):
		return full
	case control.IsToken(given, read):
		return read
	}
	return ""
}

// signIn answers a request that has a token, and reports whether it has.
func (g *Gate) signIn(w http.ResponseWriter, r *http.Request) bool {
	token := g.given(r)
	if token == "" {
		return false
	}
	c := g.cookie(r)
	c.Value = pass(token, time.Now().Add(signedInFor).Unix())
	if g.ticket == "" { // each run of ui has another cookie, and they should not pile up
		c.MaxAge = int(signedInFor.Seconds())
	}
	http.SetCookie(w, c)
	next := r.FormValue("next")
	if path, _, _ := strings.Cut(next, "?"); !strings.HasPrefix(path, root) || strings.ContainsAny(path, `.\`) {
		next = root
	}
	http.Redirect(w, r, next, http.StatusSeeOther)
	return true
}

func (g *Gate) signOut(w http.ResponseWriter, r *http.Request) {
	c := g.cookie(r)
	c.MaxAge = -1
	http.SetCookie(w, c)
	http.Redirect(w, r, root, http.StatusSeeOther)
}
