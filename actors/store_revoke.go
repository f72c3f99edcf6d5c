package actors

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/task"
)

// This file applies the store's cancellations to the pools with RecordOnly. Their jobs start without asking
// the store, so each instance keeps a copy of the cancellations whose jobs have not ended.

const (
	revokeEvery = 250 * time.Millisecond
	// revokeOverlap allows for a change that is committed some time after the time that it records.
	revokeOverlap = 10 * time.Second
	// headerRevoked tells a Celery worker to record the job as revoked instead of running it.
	headerRevoked = "magne-revoked"
)

// broadcaster is the codec of a Celery application whose remote control works.
type broadcaster interface {
	// BroadcastRevoke revokes jobs on all workers of the application, and in its result backend.
	BroadcastRevoke(ctx context.Context, ids []string) error
	// RevokedSince returns the ids that the remote control has revoked since a time. It does not block.
	RevokedSince(t time.Time) []string
}

// revoker holds the pending cancellations.
type revoker struct {
	pending atomic.Pointer[map[string]time.Time] // when each id was cancelled; replaced, and never changed
	read    time.Time                            // by the database's clock; only poll uses it
}

// poll reads the cancellations that have changed, and applies them.
func (r *revoker) poll(ctx context.Context, records *jobstore.Store, all []*pool) {
	pools := slices.DeleteFunc(slices.Clone(all), func(p *pool) bool { return !p.RecordOnly })
	if len(pools) == 0 || records.Outage() != nil || records.ID() == "" {
		return
	}
	var since time.Time
	if !r.read.IsZero() {
		since = r.read.Add(-revokeOverlap)
	}
	changes, now, err := records.Cancellations(ctx, since)
	if err != nil { // the store notices an outage by itself
		return
	}
	r.read = now
	added := r.update(changes)
	if len(added) > 0 && !since.IsZero() {
		broadcast(ctx, pools, added)
	}
	if len(changes) > 0 {
		// A job that still waits for its process is found by a later call, because the changes overlap.
		cancelRunning(pools, ErrCancelled, func(x *run) bool {
			m := x.task.Load()
			return !x.waits.Load() && x.context.Err() == nil && m.Headers[headerRevoked] == "" && r.cancels(x, m)
		})
	}
}

// update applies changes to the pending cancellations, and returns the ids that are new.
func (r *revoker) update(changes []jobrecord.Cancellation) (added []string) {
	var old map[string]time.Time
	if p := r.pending.Load(); p != nil {
		old = *p
	}
	changes = slices.DeleteFunc(slices.Clone(changes), func(c jobrecord.Cancellation) bool {
		at, known := old[c.ID]
		if !c.Pending {
			return !known
		}
		return known && at.Equal(c.At)
	})
	if len(changes) == 0 {
		return nil
	}
	next := make(map[string]time.Time, len(old)+len(changes))
	maps.Copy(next, old)
	for _, c := range changes {
		delete(next, c.ID)
		if c.Pending {
			next[c.ID] = c.At
			added = append(added, c.ID)
		}
	}
	r.pending.Store(&next)
	return added
}

// broadcast passes cancellations on to the workers that do not use the store, such as Celery's own.
func broadcast(ctx context.Context, pools []*pool, ids []string) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	told := map[broadcaster]bool{}
	for _, p := range pools {
		b, ok := p.Codec.(broadcaster)
		if !ok || told[b] {
			continue
		}
		told[b] = true
		if err := b.BroadcastRevoke(ctx, ids); err != nil {
			p.log.Warn("cannot send a revoke to the application's other workers, so only instances with the job store know of it", "jobs", len(ids), "err", err)
		}
	}
}

// cancels reports whether the job of x has a cancellation that no replay has undone.
func (r *revoker) cancels(x *run, m *task.Message) bool {
	pending := r.pending.Load()
	if pending == nil {
		return false
	}
	at, found := (*pending)[job.MessageID(x.message, m)]
	return found && !replayedSince(x.message, at)
}

// admit prepares a decoded job for its worker. A cancelled Celery job goes there too, because the worker has to
// tell the application.
func (or *observingRecorder) admit(x *run, m *task.Message) disposition {
	if m.Headers == nil {
		m.Headers = map[string]string{}
	}
	m.Headers[headerRecord] = "true"
	if !or.observer.revoker.cancels(x, m) {
		return disposition{}
	}
	m.Headers[headerRevoked] = "true"
	if or.pool.Codec.Name() == "celery" {
		return disposition{}
	}
	return deadLetter(m.Attempt, reasonCancelled, ErrCancelled)
}
