package archtest

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestInstanceLinksOnlyWhatAGoProgramUses checks the modules that our own packages import. The others follow
// from them. docs/internals/packages.md says why each is needed.
func TestInstanceLinksOnlyWhatAGoProgramUses(t *testing.T) {
	ours := Project().Module
	allowed := []string{
		ours, "github.com/asynkron/protoactor-go", "github.com/prometheus", "go.opentelemetry.io/otel",
		"github.com/rabbitmq/amqp091-go", "github.com/Azure/go-amqp", "github.com/jackc/pgx/v5", "modernc.org/sqlite",
		"github.com/spf13/viper",
		"go.yaml.in/yaml/v3", "github.com/go-viper/mapstructure/v2", "github.com/agext/levenshtein",
		"github.com/netresearch/go-cron", "github.com/google/uuid", "github.com/google/pprof",
		"golang.org/x/crypto", "golang.org/x/sys", "golang.org/x/text",
	}
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", `{{.ImportPath}} {{join .Imports " "}}`, "./instance", "./control")
	list.Dir = filepath.Join("..", "..", "..")
	out, err := list.Output()
	if err != nil || !strings.Contains(string(out), ours+"/instance ") {
		t.Fatalf("go list: %v\n%s", err, out)
	}
	for line := range strings.Lines(string(out)) {
		if !strings.HasPrefix(line, ours) {
			continue
		}
		words := strings.Fields(line)
		for _, imported := range words[1:] {
			isStandard := !strings.Contains(imported, ".")
			isAllowed := slices.ContainsFunc(allowed, func(module string) bool { return strings.HasPrefix(imported+"/", module+"/") })
			if !isStandard && !isAllowed || strings.Contains(imported, "/otel/exporters/") {
				t.Errorf("%s imports %s, so every Go program would link it", words[0], imported)
			}
		}
	}
}
