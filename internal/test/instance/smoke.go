package instance

import (
	"strings"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// smokeTests has the names of the tests that called [Smoke].
var smokeTests sync.Map

// Smoke lets a top-level test start the program under -short. Every other test is skipped there when it
// asks for the program. Of the whole-program tests, `make test` compiles only those in test/clienttest.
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
