package pidbox

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
)

// panicking is a System and a sidecar that panics in the calls that run on their own goroutine.
type panicking struct{ System }

func (panicking) Call(context.Context, string, json.RawMessage) ([]byte, error) { panic("a bug") }

func (panicking) Recycle(context.Context, string) error { panic("a bug") }

func TestAPanicInTheGoroutineOfACommandIsLogged(t *testing.T) {
	for _, c := range []struct{ method, arguments, reply string }{
		{"revoke", `{"task_id": "a"}`, "flagged as revoked"},
		{"revoke", `{"task_id": "a", "terminate": true}`, "terminate: a"},
		{"pool_restart", `{}`, "reload started"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			n, system := node()
			n.Log = slog.New(slog.NewTextHandler(&log, nil))
			n.System = panicking{system}
			n.Companion = panicking{}
			n.App.Remote.MarksRevoked = true
			n.App.Remote.PoolRestarts = true
			if got := ask(t, n, c.method, c.arguments); !strings.Contains(got, c.reply) {
				t.Errorf("%s: got the reply %s, want %q", c.method, got, c.reply)
			}
			synctest.Wait()
			if got := log.String(); !strings.Contains(got, "panic: a bug") {
				t.Errorf("%s: got the log %q, want the panic", c.method, got)
			}
		})
	}
}
