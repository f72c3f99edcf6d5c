package actors

import (
	"context"
	"errors"
	"time"

	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// This file implements Pool.ProcessOf. The worker of such a pool has no process slot, and submits its
// tasks to that of the other pool. Size.Running ensures that only one of the pools does so at a time.

// askOwnerAgain is how long a task waits before it is reassigned, if the other pool's process is not ready.
const askOwnerAgain = 100 * time.Millisecond

// ownerProcess returns the slot that runs the pool's tasks, or nil while the other pool is being
// replaced.
func (p *pool) ownerProcess() *process.Slot {
	owner, err := p.pools.find(p.ProcessOf)
	if err != nil {
		return nil
	}
	return owner.workers.all()[0].slot
}

// submitToOwner is like submit, for a pool with ProcessOf. Its router does not learn when the process
// is down, so a task that could not start is returned after a pause.
func (w *worker) submitToOwner(ctx context.Context, m *task.Message) error {
	x := ctx.(*taskContext).run
	slot := w.pool.ownerProcess()
	err := process.ErrNotStarted
	if slot != nil {
		err = slot.Offer(ctx, m, x.onBegin)
	}
	if errors.Is(err, process.ErrNotStarted) {
		select {
		case <-time.After(askOwnerAgain):
		case <-ctx.Done():
		}
	}
	return err
}
