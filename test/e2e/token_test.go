package e2e_test

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
)

// TestAChangedTokenFileNeedsNoRestart covers the control API, the web UI and reload.
func TestAChangedTokenFileNeedsNoRestart(t *testing.T) {
	t.Parallel()
	const first, second = "first-token-0123456789", "second-token-0123456789"
	file, address := filepath.Join(t.TempDir(), "token"), instance.FreeAddress(t)
	write := func(token string) {
		if err := os.WriteFile(file, []byte(token+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(first)
	a := instance.Start(t, instance.Setup{
		Pools: "p: {queue: token-file, tasks: {t: {builtin: echo}}}",
		Env:   []string{"MAGNE_CONTROL_LISTEN=" + address, "MAGNE_CONTROL_TOKEN=file:" + file, "MAGNE_CONTROL_WEB_ENABLED=true"},
	})
	a.Says("control address open")
	write(second)
	browser := &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	defer browser.CloseIdleConnections()
	for token, want := range map[string]struct{ exit, signIn int }{first: {3, http.StatusUnauthorized}, second: {0, http.StatusSeeOther}} {
		instance.CommandIn(t, a.Dir, []string{"MAGNE_CONTROL_TOKEN=" + token}, nil, "status", "--address", address).Want(t, want.exit)
		r, err := browser.PostForm("http://"+address+"/ui/sign-in", url.Values{"token": {token}})
		if err != nil {
			t.Fatal(err)
		}
		r.Body.Close()
		if r.StatusCode != want.signIn {
			t.Errorf("sign-in with %s: got %d, want %d", token, r.StatusCode, want.signIn)
		}
	}
	if r := instance.Command(t, nil, "reload", "-c", a.Config).Want(t, 0); strings.Contains(r.Stdout+r.Stderr, "control.token") {
		t.Errorf("got %s%s, want no request for a restart", r.Stdout, r.Stderr)
	}
	a.Stop()
}
