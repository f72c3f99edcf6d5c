package instance

import (
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Patience is the former name of [testenv.Timeout].
const Patience = testenv.Timeout

// Eventually is the former name of [testenv.Eventually].
func Eventually(t testing.TB, what string, check func() (ok bool, seen any)) {
	t.Helper()
	testenv.Eventually(t, what, check)
}
