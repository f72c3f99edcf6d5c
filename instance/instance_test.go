package instance_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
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

func TestADeletedStoreIsAWarning(t *testing.T) {
	isolate(t)
	for _, deleted := range []bool{false, false, true} {
		if deleted {
			check(t, os.Remove("magne-data/jobs.db"))
		}
		m, err := instance.Start(t.Context(), magne.Options{}, report.Do(write))
		check(t, err)
		testenv.Eventually(t, fmt.Sprint("store_lost is ", deleted), func() (bool, any) {
			got := fmt.Sprint(supervisor.Warnings(m.System().Tree()))
			return strings.Contains(got, "store_lost") == deleted, got
		})
		check(t, m.Stop(t.Context()))
	}
}
