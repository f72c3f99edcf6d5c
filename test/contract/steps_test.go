//go:build linux

package contract

import (
	"fmt"
	"slices"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
)

// A job that has recorded a step has a second context in the instance, which ends a moment after the pool's.
// The test stops many such jobs at once, so that `make delays` is likely to delay one between those two ends.
func TestAStoppedStepRunsAgainAfterARecordedStep(t *testing.T) {
	t.Parallel()
	goWorker := kinds()[slices.IndexFunc(kinds(), func(k kind) bool { return k.name == "go" })]
	for _, r := range reasons() {
		if !slices.Contains([]string{"shutdown", "reload", "restart router", "restart broker"}, r.name) {
			continue
		}
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			f := &fixture{kind: goWorker, reason: r}
			for i := range 2 * mostJobs { // the pool has two workers
				j := newJob("second-step", returns, small)
				j.id += fmt.Sprint("-", i)
				f.jobs = append(f.jobs, j)
			}
			f.start(t, instance.Dial(t, instance.StartBroker(t).URL))
			r.begin(f)
			f.resume(t)
			for _, j := range f.jobs {
				f.check(j, runsAgain, true)
			}
		})
	}
}
