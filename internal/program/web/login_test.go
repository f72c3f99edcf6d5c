package web

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const loginForm = "<!doctype html><title>Login</title><h1>Enter your password</h1>"

// answerWith returns a handler that sends the login form with that status.
func answerWith(status int) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, loginForm)
	})
}

// application serves the web UI behind a login of its own.
type application struct {
	url    string
	posts  atomic.Bool // whether the login intercepts actions
	views  atomic.Bool // whether it intercepts views
	paused atomic.Int64
}

func newApplication(t *testing.T, login http.Handler) *application {
	a := new(application)
	s := newShop()
	s.Options.Source.Operator = control.OperatorFunc(func(context.Context, control.Command) (control.Result, error) {
		a.paused.Add(1)
		return control.Result{}, nil
	})
	ui := Mount(s.page(t), "/admin/", false)
	mux := http.NewServeMux()
	mux.Handle("/login", answerWith(http.StatusOK))
	mux.HandleFunc("/admin/", func(w http.ResponseWriter, r *http.Request) {
		if a.views.Load() || a.posts.Load() && r.Method == http.MethodPost {
			login.ServeHTTP(w, r)
			return
		}
		ui.ServeHTTP(w, r)
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	a.url = server.URL + "/admin/"
	return a
}

// refusedPause confirms an action while the login intercepts it, and waits for the message.
func (a *application) refusedPause(t *testing.T, b *browser.Browser, message string) {
	t.Helper()
	b.Open(a.url + "pool?name=mail")
	b.Click("Pause")
	a.posts.Store(true)
	b.Click("Pause the pool")
	b.Sees(message, "Pause mail on this instance?")
	if got := b.Eval("document.body.innerText"); strings.Contains(got, "Enter your password") || a.paused.Load() > 0 {
		t.Errorf("got %d pauses, want none and no text of the login, in: %s", a.paused.Load(), got)
	}
}

func TestExpiredLoginIsNeitherASuccessNorAnOutage(t *testing.T) {
	b := browser.Start(t)
	otherSite := httptest.NewServer(answerWith(http.StatusOK))
	defer otherSite.Close()
	for _, tt := range []struct {
		login   http.Handler
		message string
	}{
		{http.RedirectHandler("/login", http.StatusFound), "You are signed out, so nothing was done."},
		{http.RedirectHandler(otherSite.URL, http.StatusSeeOther), "You are signed out, so nothing was done."},
		{answerWith(http.StatusUnauthorized), "You are signed out, so nothing was done."},
		{answerWith(http.StatusForbidden), "You are signed out or lack the permission, so nothing was done."},
		{answerWith(http.StatusOK), "you are probably signed out"},
	} {
		a := newApplication(t, tt.login)
		a.refusedPause(t, b, tt.message)
		a.views.Store(true)
		b.Eval(`document.dispatchEvent(new Event("visibilitychange"))`) // refreshes at once
		b.Sees("Reload the page to sign in.", tt.message)
		b.Press(browser.Escape)
		b.Sees("Enter your password")
	}
}

func TestErrorPageOfAProxyIsAnOutage(t *testing.T) {
	b := browser.Start(t)
	a := newApplication(t, answerWith(http.StatusBadGateway))
	a.refusedPause(t, b, "Another server answered with the status 502.")
	a.views.Store(true)
	b.Sees("No answer since")
	a.posts.Store(false)
	a.views.Store(false)
	testenv.Eventually(t, "the buttons to work again", func() bool { return b.Eval(`document.querySelector("button:disabled")`) == "null" })
	b.Click("Pause the pool")
	b.Sees("The pool is paused until")
}
