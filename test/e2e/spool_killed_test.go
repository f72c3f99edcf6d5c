package e2e_test

import (
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// spoolKilled: the instance is killed with -9 again and again, while dead letters go
// into the spool and while they come out of it. Each is there in the end, under its id.
func spoolKilled(t *testing.T, node *testenv.Node) {
	t.Helper()
	const n, kills = 400, 4
	h := hopeless(t, node, n)
	r, queue, dir, s, a := h.r, h.queue, h.dir, h.setup, h.app

	instance.Alarm(t, node, true)
	for i := range kills {
		a.Again(t, s)
		a.UntilNode("broker", "some more are in the spool", func(b *supervisor.Node) bool { return b.Spool != nil && b.Spool.Messages >= n*(i+1)/(kills+1) })
		a.Kill()
	}
	t.Logf("%d of %d messages were in the spool at the last kill", spoolOf(t, dir).Messages, n)
	instance.Alarm(t, node, false)
	for i := range kills {
		a.Again(t, s)
		testenv.Eventually(t, "some more are published", func() (bool, any) {
			got := r.Ready(instance.Dead(queue))
			return got >= min(n, n*(i+1)/(kills+1)), got
		})
		a.Kill()
	}
	a.Again(t, s)
	instance.AllAcked(t, node, queue) // an unacked job may not have its dead letter yet
	a.UntilNode("broker", "the spool is empty", func(b *supervisor.Node) bool { return b.Spool != nil && b.Spool.Messages == 0 })
	a.Stop() // an instance may read dead letters that its pools have not counted
	instance.AllReturned(t, node, instance.Dead(queue))
	letters := r.Drain(instance.Dead(queue))
	total, ids := len(letters), map[string]bool{}
	for _, d := range letters {
		ids[d.MessageId] = true
	}
	if len(ids) != n {
		t.Errorf("%d different ids of %d dead letters, want %d", len(ids), total, n)
	}
	t.Logf("%d dead letters, %d of them twice", total, total-n)
}
