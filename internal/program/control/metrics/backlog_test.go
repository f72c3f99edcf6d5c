package metrics_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/program/control/metrics"
)

func TestOneInstanceReportsTheStoredBacklog(t *testing.T) {
	for exported, want := range map[bool]string{true: "31", false: "1"} {
		counts := &actors.RecordCounts{Backlog: map[string]int64{"task:a": 10, "unique:b": 20}, Exported: exported}
		c := metrics.New(metrics.Source{Stats: func() []actors.PoolStats { return []actors.PoolStats{{Pool: "p", Deferred: 1, Records: counts}} }})
		out := httptest.NewRecorder()
		metrics.Handler(c, slog.Default()).ServeHTTP(out, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
		if line := `magne_tasks_deferred{pool="p"} ` + want + "\n"; !strings.Contains(out.Body.String(), line) {
			t.Errorf("got\n%s\nwant %s", out.Body, line)
		}
	}
}
