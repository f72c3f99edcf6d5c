package e2e_test

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// awaitPattern waits until the output of a command matches.
func awaitPattern(t *testing.T, a *instance.App, pattern string, args ...string) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprint(args, " shows ", pattern), func() (bool, any) {
		out := instance.Command(t, nil, append(args, "--socket", a.Socket)...)
		return regexp.MustCompile(pattern).MatchString(out.Stdout), out
	})
}

// TestQueuedIncludesTheBrokersQueueOnce has two replicas with two pools each on one queue with priorities. Each of
// the four consumers runs one job and prefetches two.
func TestQueuedIncludesTheBrokersQueueOnce(t *testing.T) {
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		const pool = ": {queue: naps, priorities: 3, workers: 1, shutdown: 100ms, watermarks: {high: 3, low: 1}, tasks: {nap: {builtin: sleep}}}\n"
		a := instance.Start(t, instance.Setup{URL: r.URL, Top: "processes: 2\nshutdown: 1s\nfleet: {}", Pools: "a" + pool + "b" + pool})
		for _, priority := range []string{"0", "3"} {
			instance.Command(t, nil, "publish", "--url", r.URL, "--queue", "naps", "--priority", priority, "-n", "50", "nap", "600").Want(t, 0)
		}
		awaitPattern(t, a, `a: Busy.* Queued: 92\.\nb: Busy.* Queued: 4, besides those of a,`, "status")
		for _, command := range [][]string{{"tree"}, {"ps"}, {"tree", "--all"}} {
			awaitPattern(t, a, `router:a.* 90 +1 ((?s:.*)router:.* \+2 +1 ){3}`, command...)
		}
		awaitPattern(t, a, `"in_flight":12,"queued":8,`, "top", "-o", "json", "--count", "1", "--interval", "20ms")
		a.Look(0, "pause", "a")
		a.Look(0, "pause", "b")
		awaitPattern(t, a, `a: Paused.* Queued: 96\.`, "status")
		awaitPattern(t, a, `router:a.* 96 +1 `, "tree")
	})
}
