package instance_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

var report = magne.Func[string, string]{Name: "report"}

func write(_ context.Context, name string) (string, error) { return name + ".csv", nil }

func isolate(t *testing.T) {
	t.Chdir(t.TempDir())
	address, err := testenv.FreeAddress()
	check(t, err)
	t.Setenv("MAGNE_CONTROL_WEB_LISTEN", address)
	t.Setenv("XDG_RUNTIME_DIR", "")
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestStartKeepsRecordsAndHidesBodies(t *testing.T) {
	isolate(t)
	t.Setenv("MAGNE_CONTROL_WEB_BODIES", "false")
	t.Setenv("MAGNE_STATE_DIR", "state")
	ctx := t.Context()
	m, err := instance.Start(ctx, magne.Options{}, report.Do(write))
	check(t, err)
	defer m.Stop(context.Background())

	id, err := report.Send(ctx, m, "sales")
	check(t, err)
	file, err := report.Wait(ctx, m, id)
	if file != "sales.csv" {
		t.Fatalf(`got %q, %v, want "sales.csv"`, file, err)
	}
	mux := http.NewServeMux()
	mux.Handle("/admin/jobs/", m.UI("/admin/jobs/"))
	testenv.Eventually(t, "the web UI shows the job without its arguments", func() (bool, any) {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "/admin/jobs/jobs", nil))
		_, err := os.Stat("state/run/magne.sock")
		return err == nil && strings.Contains(w.Body.String(), id) && !strings.Contains(w.Body.String(), "sales"), w.Body
	})
}

func TestNoWebServerLeavesOnlyTheProgramsOwnHandler(t *testing.T) {
	isolate(t)
	requireAdmin := func(h http.Handler) http.Handler { return h }
	ctx := t.Context()
	// Start fails if it wants to listen on this address.
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	t.Setenv("MAGNE_CONTROL_WEB_LISTEN", other.Listener.Addr().String())
	t.Setenv("MAGNE_CONTROL_WEB_ENABLED", "true")

	m, err := instance.Start(ctx, magne.Options{NoWebServer: true}, report.Do(write))
	check(t, err)
	defer m.Stop(context.Background())

	mux := http.NewServeMux()
	mux.Handle("/admin/jobs/", requireAdmin(m.UI("/admin/jobs/")))
	testenv.Eventually(t, "the handler shows the web UI", func() (bool, any) {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "/admin/jobs/", nil))
		return w.Code == http.StatusOK, w.Body
	})
}

func TestImportRegistersNoProfiler(t *testing.T) {
	for _, path := range []string{"/debug/pprof/", "/debug/pprof/cmdline"} {
		if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequestWithContext(t.Context(), "GET", path, nil)); pattern != "" {
			t.Errorf("%s: got the route %q on the default mux, want none", path, pattern)
		}
	}
}

func TestStartRefusesWhatWouldNotWork(t *testing.T) {
	for want, prepare := range map[string]func(*testing.T){
		"magne.yaml would be ignored": func(t *testing.T) { check(t, os.WriteFile("magne.yaml", nil, 0o600)) },
		"set MAGNE_STORE_URL":         func(t *testing.T) { t.Setenv("MAGNE_BROKER_URL", "amqp://"+os.Getenv("MAGNE_CONTROL_WEB_LISTEN")) },
		"first start the worker":      func(t *testing.T) { t.Setenv("MAGNE_STORE_URL", "sqlite:missing/jobs.db") },
		"must be a free address": func(t *testing.T) {
			other := httptest.NewServer(nil)
			t.Cleanup(other.Close)
			t.Setenv("MAGNE_CONTROL_WEB_LISTEN", other.Listener.Addr().String())
		},
	} {
		t.Run(want, func(t *testing.T) {
			isolate(t)
			prepare(t)
			if _, err := instance.Start(t.Context(), magne.Options{}, report.Do(write)); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want an error with %q", err, want)
			}
		})
	}
}

func TestADeletedStoreIsRefusedUntilItsIDIsDeleted(t *testing.T) {
	isolate(t)
	for _, c := range []struct{ deleted, want string }{{"", "<nil>"}, {"", "<nil>"}, {"jobs.db", "cancelled jobs would run"}, {"store-id", "<nil>"}} {
		if c.deleted != "" {
			check(t, os.Remove("magne-data/"+c.deleted))
		}
		m, err := instance.Start(t.Context(), magne.Options{}, report.Do(write))
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Fatalf("without %q: got %v, want %s", c.deleted, err, c.want)
		}
		if err == nil {
			check(t, m.Stop(t.Context()))
		}
	}
}

func TestDataInAReleaseIsRefused(t *testing.T) {
	isolate(t)
	check(t, errors.Join(os.MkdirAll("releases/1", 0o700), os.Symlink("releases/1", "current")))
	state := t.TempDir()
	link, err := filepath.Abs("current")
	check(t, err)
	t.Chdir(link)
	if _, err := instance.Start(t.Context(), magne.Options{}, report.Do(write)); !strings.Contains(fmt.Sprint(err), "set MAGNE_STATE_DIR") {
		t.Fatalf("got %v, want an error that names the variable", err)
	}
	check(t, os.Symlink(state, "magne-data"))
	m, err := instance.Start(t.Context(), magne.Options{}, report.Do(write))
	check(t, err)
	check(t, m.Stop(t.Context()))
}
