package e2e_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// recordRequests starts a server. It returns its address, and a function that returns the bodies so far.
func recordRequests(t *testing.T) (address string, bodies func() string) {
	var mu sync.Mutex
	var all []byte
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a part of a body is searched too
		mu.Lock()
		defer mu.Unlock()
		all = append(all, body...)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String(), func() string {
		mu.Lock()
		defer mu.Unlock()
		return string(all)
	}
}

func TestArgumentsThatCeleryHidesReachNoOutput(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const secret = "marked-secret-4711"
	sentry, sentryEvents := recordRequests(t)
	collector, traces := recordRequests(t)
	db := filepath.Join(t.TempDir(), "jobs.db")
	env := []string{
		"SENTRY_DSN=http://key@" + sentry + "/1", "no_proxy=127.0.0.1",
		"MAGNE_TRACING=true", "OTEL_EXPORTER_OTLP_ENDPOINT=http://" + collector, "OTEL_BSP_SCHEDULE_DELAY=20",
	}
	a := runApplicationOn(t, testenv.Conda(t, "python-new", "python3"), "testdata", env,
		"celery", "-A", "celery_secrets", "-c", "1", "-l", "debug", "-E", "--store", "sqlite:"+db)
	a.env = append(a.env, "SECRET="+secret)
	a.publisher("celery_secrets.py", "")

	// search first waits for want, which shows that the output is complete.
	search := func(name, want string, read func() string) {
		t.Helper()
		var text string
		testenv.Eventually(t, name+" has "+want, func() (bool, any) {
			text = read()
			return strings.Contains(text, want), text
		})
		if before, _, found := strings.Cut(text, secret); found {
			t.Errorf("%s: got the secret after %q, want it nowhere", name, before[max(len(before)-100, 0):])
		}
	}
	command := func(want string, args ...string) {
		search(strings.Join(args, " "), want, func() string { return a.Look(0, args...) })
	}
	readPage := signInToUI(t, a.App)
	page := func(want, path string) {
		search("the page "+path, want, func() string { return readPage(path) })
	}
	for id, state := range map[string]store.State{"done": store.Done, "failed": store.Failed, "killed": store.Failed, "later": store.Waiting, "retry": store.Waiting} {
		visit{t: t, app: a.App}.await(id, state)
		command("login", "job", "status", id)
		page("login", "job?id="+id)
	}
	command("masked", "job", "list", "-o", "json")
	command("celery", "status")
	command("celery", "tree", "-o", "json")
	command("celery", "inspect", "celery/1")
	command("celery", "events")
	command("unrelated", "logs", "celery")
	page("celery", "")
	page("masked", "jobs")
	search("Sentry", `"type":"NotRegistered"`, sentryEvents)
	search("Sentry", `"type":"WorkerLostError"`, sentryEvents)
	search("the traces", "unrelated", traces)
	a.Stop()
	search("the log", "unrelated", func() string { return a.Stdout.String() + a.Stderr.String() })
	for _, name := range []string{"notes.log", "notes.events", "notes.inspect"} {
		search(name, "masked", func() string { return a.written(name, 1) })
	}
	search("the database", "masked", func() string {
		data, _ := os.ReadFile(db)
		wal, _ := os.ReadFile(db + "-wal") // it may have been merged into the database
		return string(data) + string(wal)
	})
}
