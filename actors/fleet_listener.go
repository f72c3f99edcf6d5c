package actors

import (
	"context"
	"errors"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// listenAgainEvery is how soon commands reach the ETA jobs again after a reconnect.
const listenAgainEvery = 2 * time.Second

// onETAJob tells listen that a job waits in a router. It does not block.
func (f *Fleet) onETAJob() {
	select {
	case f.etaJobAdded <- struct{}{}:
	default:
	}
}

// listen lets commands reach the ETA jobs, from the first such job until the System joins the fleet or ctx
// ends. It uses the pools' session. No job depends on it, so a failure is not a warning.
func (f *Fleet) listen(ctx context.Context) {
	select {
	case <-f.etaJobAdded:
	case <-ctx.Done():
	}
	var refused *broker.Session // not tried again, because the broker logs each refusal
	repeat(ctx, func() time.Duration { return listenAgainEvery }, func() {
		session := f.system.status.session.Load()
		if session == nil || session == refused || f.joined.Load() {
			return
		}
		err := f.member.Listen(ctx, *session, instance{f}, f.wanted)
		if errors.Is(err, broker.ErrChannelClosed) { // for a missing permission, or the limit on queues
			refused = session
			f.system.log.Info("`delayed` and the web UI cannot list the jobs that wait in this instance; those jobs run as usual", "err", err)
		}
	})
}
