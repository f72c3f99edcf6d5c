package instance_test

import (
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

func TestWarningsAboutVariables(t *testing.T) {
	other := httptest.NewServer(nil)
	defer other.Close()
	taken := "MAGNE_BROKER_EMBEDDED_LISTEN=" + other.Listener.Addr().String()
	for name, c := range map[string]struct {
		options       magne.Options
		used, ignored string
		says          string
	}{
		"used":            {used: "MAGNE_STATE_DIR=state MAGNE_SHUTDOWN=5s MAGNE_STORE_KEEP=1h MAGNE_CONTROL_TOKEN=a-long-secret-token MAGNE_METRICS_LISTEN="},
		"from a parent":   {used: taken + " MAGNE_POOL=work MAGNE_SLOT=1 MAGNE_GEN=1 MAGNE_QUEUE=work MAGNE_TASK=a MAGNE_TASK_ID=1 MAGNE_PROTO=1 MAGNE_SCOPE=a MAGNE_COPY=1"},
		"from Kubernetes": {used: "MAGNE_BROKER_SERVICE_HOST=127.0.0.1 MAGNE_BROKER_PORT=tcp://127.0.0.1:1"},
		"address in use":  {used: taken, says: "cannot send jobs to this program"},
		"ignored": {ignored: "MAGNE_BROKER_EMBEDDED_PASSWORD=secret MAGNE_BROKER_EMBEDDED_FSYNC=1s MAGNE_METRICS_LISTEN=127.0.0.1:1 MAGNE_FLEET_NAME=a " +
			"MAGNE_POOLS_WORK_WORKERS=2 MAGNE_WORKERS=2 MAGNE_OUTBOX_URL=sqlite:secret MAGNE_STATEDIR=state MAGNE_TRACING=true"},
		"same as an option": {options: magne.Options{Dir: "data"}, used: "MAGNE_BROKER_EMBEDDED_DIR=data"},
		"overridden":        {options: magne.Options{Dir: "data"}, ignored: "MAGNE_BROKER_URL=amqp://a:secret@" + other.Listener.Addr().String()},
	} {
		t.Run(name, func(t *testing.T) {
			isolate(t)
			for v := range strings.FieldsSeq(c.used + " " + c.ignored) {
				name, value, _ := strings.Cut(v, "=")
				t.Setenv(name, value)
			}
			got := warningsOf(t, c.options)
			for v := range strings.FieldsSeq(c.ignored) {
				if name, _, _ := strings.Cut(v, "="); strings.Count(got, "variable="+name+" ") != 1 {
					t.Errorf("got %s, want one warning about %s", got, name)
				}
			}
			if c.ignored+c.says == "" && strings.Contains(got, "MAGNE_") || !strings.Contains(got, c.says) || strings.Contains(got, "secret") {
				t.Errorf("got %s, want %q", got, c.says)
			}
		})
	}
}

// warningsOf runs one job, and returns the warnings and errors in the log.
func warningsOf(t *testing.T, o magne.Options) string {
	log, err := os.Create("log")
	check(t, err)
	defer log.Close()
	o.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	m, stop := start(t, o, report.Do(write))
	_, err = report.Call(t.Context(), m, "sales")
	check(t, err)
	stop()
	text, err := os.ReadFile("log")
	check(t, err)
	return string(text)
}

func TestOnlyATakenAddressRaisesAWarning(t *testing.T) {
	isolate(t)
	other := httptest.NewServer(nil)
	defer other.Close()
	free, err := testenv.FreeAddress()
	check(t, err)
	for address, want := range map[string]bool{other.Listener.Addr().String(): true, free: false} {
		t.Setenv("MAGNE_BROKER_EMBEDDED_LISTEN", address)
		m, stop := start(t, magne.Options{}, report.Do(write))
		testenv.Eventually(t, fmt.Sprint("not_listening is ", want), func() (bool, any) {
			got := fmt.Sprint(supervisor.Warnings(m.System().Tree()))
			return strings.Contains(got, "not_listening") == want, got
		})
		stop()
	}
}
