package e2e_test

import (
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestDelayedKinds causes a retry, a task sent for later and deferred tasks, and checks that the
// delayed commands tell them apart.
func TestDelayedKinds(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{Pools: "mail: {retry: {initial: 10m, max: 1h}, tasks: {fail: {builtin: fail}}}\n" +
		"fair: {workers: 1, fair: {by: task}, shutdown: 100ms, timeout: 10m, watermarks: {high: 4, low: 2}, tasks: {nap: {builtin: sleep}}}"})
	a.PublishTo("mail", 2, "fail", "the server is down")
	a.PublishTo("mail", 1, "fail", "--in", "2h")
	a.PublishTo("fair", 8, "nap", "600")

	delayed := func(args ...string) string {
		return instance.CommandIn(t, a.Dir, nil, nil, append([]string{"delayed"}, args...)...).Want(t, 0).Stdout
	}
	byKind := map[string][]waitingTask{}
	testenv.Eventually(t, "all three kinds wait", func() (bool, any) {
		clear(byKind)
		for _, w := range instance.Decode[[]waitingTask](t, delayed("list", "-o", "json")) {
			byKind[w.Kind] = append(byKind[w.Kind], w)
		}
		return len(byKind["retry"]) == 2 && len(byKind["later"]) == 1 && len(byKind["deferred"]) > 0, byKind
	})
	if w := byKind["retry"][0]; w.Attempt != 2 || !strings.Contains(w.Error, "the server is down") {
		t.Errorf("got %+v, want attempt 2 and the error", w)
	}
	instance.Contains(t, delayed("list", "--queue", "mail"), "KIND", "retry", "later", "the server is down")
	instance.Contains(t, delayed("cancel", "--queue", "mail", "--dry-run"), "would cancel 2 retries, 1 job sent for later;")
	instance.Contains(t, delayed("cancel", "--kind", "later", "--yes"), "cancelled 1 job sent for later;")
	instance.CommandIn(t, a.Dir, nil, nil, "delayed", "list", "--kind", "soon").Want(t, 2)
}
