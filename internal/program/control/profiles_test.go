package control

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/google/pprof/profile"
)

func askProfiler(t *testing.T, method, path, body string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	newHandler(t.Context(), Source{}).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, "/debug/pprof/"+path, strings.NewReader(body)))
	return w
}

func TestProfilesCanBeReadByThePprofTool(t *testing.T) {
	for _, path := range []string{"heap", "heap?gc=1", "goroutine", "allocs?seconds=0.01", "mutex?seconds=0.01", "profile?seconds=0.01"} {
		p, err := profile.Parse(askProfiler(t, http.MethodGet, path, "").Body)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		if strings.Contains(path, "seconds") && p.DurationNanos <= 0 {
			t.Errorf("%s: got no duration", path)
		}
	}
}

func TestProfilerRoutes(t *testing.T) {
	address := fmt.Sprintf("%#x", reflect.ValueOf(TestProfilerRoutes).Pointer())
	for _, tt := range []struct {
		method, path, body string
		status             int
		want               string
	}{
		{"GET", "", "", 200, `href="goroutine?debug=1"`},
		{"GET", "goroutine?debug=2", "", 200, "TestProfilerRoutes"},
		{"GET", "trace?seconds=0.01", "", 200, " trace"},
		{"GET", "symbol?" + address, "", 200, "control.TestProfilerRoutes"},
		{"POST", "symbol", "0+" + address, 200, "control.TestProfilerRoutes"},
		{"GET", "cmdline", "", 404, "no such profile"},
		{"GET", "heap?seconds=soon", "", 400, "positive number"},
		{"GET", "heap?seconds=1&debug=1", "", 400, "debug"},
	} {
		if w := askProfiler(t, tt.method, tt.path, tt.body); w.Code != tt.status || !strings.Contains(w.Body.String(), tt.want) {
			t.Errorf("%s %s: got %d %.200q, want %d with %q", tt.method, tt.path, w.Code, w.Body, tt.status, tt.want)
		}
	}
}
