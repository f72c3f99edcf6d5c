package testenv_test

import (
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// skipRecorder notes a skip instead of ending the test.
type skipRecorder struct {
	testing.TB
	skipped bool
}

func (r *skipRecorder) Skip(...any) { r.skipped = true }

func TestExtendedTestsRunOutsideTheSubsetOfCI(t *testing.T) {
	testenv.Slow(t)        // -short skips them too
	t.Setenv("CI", "true") // as in the nightly `make check-release`
	for subset, want := range map[string]bool{"": false, "ci": true} {
		t.Setenv("TEST_SUBSET", subset)
		r := &skipRecorder{TB: t}
		testenv.Extended(r)
		if r.skipped != want {
			t.Errorf("TEST_SUBSET=%s: got skipped %v, want %v", subset, r.skipped, want)
		}
	}
}
