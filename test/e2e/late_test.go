package e2e_test

import (
	"regexp"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// lateFleet matches the output of a command that has waited for fleet.Patience without a reply.
const lateFleet = "no answer within|has not answered within|no instance of a fleet answers"

// repeatIfLate repeats a command while its output matches late. That pattern must match only the error of a short time
// limit, which a busy machine can exceed. The command must be safe to repeat.
func repeatIfLate(t testing.TB, late string, run func() instance.Result) (r instance.Result) {
	t.Helper()
	pattern := regexp.MustCompile(late)
	testenv.Eventually(t, "the command gets its reply in time", func() (bool, any) {
		r = run()
		return !pattern.MatchString(r.Stdout + r.Stderr), r
	})
	return r
}
