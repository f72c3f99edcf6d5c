package instance

import (
	"strings"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// smokeTests has the names of the tests that called [Smoke].
var smokeTests sync.Map

// Smoke adds a top-level test to the few whole-program tests that run under -short, and so in
// `make test`. Every other test is skipped there when it asks for the program.
func Smoke(t *testing.T) {
	t.Helper()
	smokeTests.Store(t.Name(), true)
}

func skipUnlessSmoke(t testing.TB) {
	t.Helper()
	name, _, _ := strings.Cut(t.Name(), "/")
	if _, smoke := smokeTests.Load(name); !smoke {
		testenv.Integration(t)
	}
}
