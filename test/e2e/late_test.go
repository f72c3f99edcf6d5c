package e2e_test

import (
	"regexp"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// repeatIfLate repeats a command while its output matches late. That pattern must match only the error of a short time
// limit that the test itself has set, which a busy machine can exceed. The command must be safe to repeat.
func repeatIfLate(t testing.TB, late string, run func() instance.Result) (r instance.Result) {
	t.Helper()
	pattern := regexp.MustCompile(late)
	testenv.Eventually(t, "the command gets its reply in time", func() (bool, any) {
		r = run()
		return !pattern.MatchString(r.Stdout + r.Stderr), r
	})
	return r
}
