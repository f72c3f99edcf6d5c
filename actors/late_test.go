package actors

import (
	"log/slog"
	"testing"
)

// TestAbandonedTasksKeepSlots: as many as they are more than the worker has, also for a
// router that begins while they run, and until they end.
func TestAbandonedTasksKeepSlots(t *testing.T) {
	p := newPool(Pool{Name: "p", Workers: 1, Slots: 2, High: 4, Low: 2}, slog.New(slog.DiscardHandler))
	row := p.workers.all()[0]
	row.abandoned.Store(3)
	d := newDispatcher(p, newLedger())
	check := func(stuck int) {
		t.Helper()
		if row.stuck != stuck || d.mailboxes.Depth(0) != stuck || row.mailboxFill.Load() != int64(stuck) {
			t.Errorf("%d slots are kept, %d taken, %d assigned, want %d", row.stuck, d.mailboxes.Depth(0), row.mailboxFill.Load(), stuck)
		}
	}
	check(1)
	row.abandoned.Add(-1)
	d.over(new(run))
	check(0)
	row.abandoned.Add(-1)
	d.over(new(run))
	check(0)
}
