package archtest

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestNoPackageRegistersAProfiler checks the imports of all dependencies too. Importing one of these
// packages adds routes to http.DefaultServeMux, which applications often serve without a login.
func TestNoPackageRegistersAProfiler(t *testing.T) {
	allowed := map[string][]string{
		"net/http/pprof": nil,
		// The Prometheus client cannot be avoided, because protoactor links it. docs/go.md warns of /debug/vars.
		"expvar": {"github.com/prometheus/client_golang/prometheus"},
	}
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", `{{.ImportPath}} {{join .Imports " "}}`, "./...")
	list.Dir = filepath.Join("..", "..", "..")
	out, err := list.Output()
	if err != nil || !strings.Contains(string(out), Project().Module+"/instance ") {
		t.Fatalf("go list: %v\n%s", err, out)
	}
	for line := range strings.Lines(string(out)) {
		words := strings.Fields(line)
		for _, imported := range words[1:] {
			if importers, restricted := allowed[imported]; restricted && !slices.Contains(importers, words[0]) {
				t.Errorf("%s imports %s, which registers routes on http.DefaultServeMux", words[0], imported)
			}
		}
	}
}
