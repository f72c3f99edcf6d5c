package actors

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/internal/chans"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// This file writes the records of the pools with RecordOnly. No job waits for the store: what has happened
// collects in a bounded buffer, and is written several times a second. store_observation.go describes the
// jobs, and store_revoke.go applies cancellations.

const (
	observeEvery = 200 * time.Millisecond
	observeBatch = 2000
	// maxUnwritten is the size in bytes of the buffer. It holds about 100,000 small jobs during an outage.
	maxUnwritten = 48 << 20
	// droppedFor is how long the warning lasts after an observation has been dropped.
	droppedFor = 10 * time.Minute
)

// observer collects the observations of a System's pools.
type observer struct {
	store   *jobstore.Store
	pools   *poolList
	revoker revoker
	needed  chan struct{} // closed by startIfNeeded

	mu        sync.Mutex // Mutex: guards the fields below, and is held only to change them
	unwritten []jobrecord.Observation
	bytes     int
	dropped   int64
	droppedAt time.Time
}

func sizeOf(o *jobrecord.Observation) int {
	const fixed = 400 // the struct, and its short strings
	return fixed + len(o.ID) + len(o.Task) + len(o.Args) + len(o.Result) + len(o.Message) + len(o.Traceback)
}

// add queues an observation, or drops it if the buffer is full. It does not block.
func (b *observer) add(o jobrecord.Observation) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.bytes+sizeOf(&o) > maxUnwritten {
		b.dropped++
		b.droppedAt = time.Now()
		return
	}
	b.bytes += sizeOf(&o)
	b.unwritten = append(b.unwritten, o)
}

// oldest returns the next batch, which stays in the buffer.
func (b *observer) oldest() []jobrecord.Observation {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clip(b.unwritten[:min(len(b.unwritten), observeBatch)])
}

// written removes the batch that oldest has returned.
func (b *observer) written(batch []jobrecord.Observation) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range batch {
		b.bytes -= sizeOf(&batch[i])
	}
	clear(b.unwritten[:len(batch)])
	b.unwritten = b.unwritten[len(batch):]
}

// startIfNeeded starts the periodic work when the first pool has RecordOnly. The caller holds storeMonitor.updating.
func (b *observer) startIfNeeded() {
	if !chans.IsClosed(b.needed) && slices.ContainsFunc(b.pools.all(), func(p *pool) bool { return p.RecordOnly }) {
		close(b.needed)
	}
}

// repeat is like repeatWithPolls, but first waits until the observer is needed.
func (b *observer) repeat(ctx context.Context, interval time.Duration, f func()) {
	select {
	case <-b.needed:
		repeatWithPolls(ctx, b.store, interval, f)
	case <-ctx.Done():
	}
}

// pollCancellations applies the store's cancellations until ctx ends.
func (b *observer) pollCancellations(ctx context.Context) {
	b.repeat(ctx, revokeEvery, func() { b.revoker.poll(ctx, b.store, b.pools.all()) })
}

// run writes observations until ctx ends, and then tries once more.
func (b *observer) run(ctx context.Context) {
	var seen map[*run]bool
	checked := time.Now()
	b.repeat(ctx, observeEvery, func() {
		seen = b.addRunning(seen)
		since := checked.Add(-observeEvery) // a job may be observed as waiting just after it was revoked
		checked = time.Now()
		b.addRevoked(since)
		b.flush(ctx)
	})
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	b.flush(last)
}

// addRunning observes the running jobs that are not in seen, and returns all running jobs. So a job that ends
// between two calls costs one write.
func (b *observer) addRunning(seen map[*run]bool) map[*run]bool {
	running := map[*run]bool{}
	for _, p := range b.pools.all() {
		if !p.RecordOnly {
			continue
		}
		var started []*run
		p.running(func(x *run, _ *task.Message) {
			if running[x] = !x.waits.Load(); running[x] && !seen[x] {
				started = append(started, x)
			}
		})
		for _, x := range started {
			o := p.describe(x)
			o.State = string(jobstore.Running)
			o.Started = x.beganAt
			o.At = x.beganAt
			b.add(o)
		}
	}
	return running
}

// addRevoked observes the jobs that a Celery application has revoked. A delayed one reaches no worker until it is due.
func (b *observer) addRevoked(since time.Time) {
	asked := map[broadcaster]bool{}
	for _, p := range b.pools.all() {
		app, ok := p.Codec.(broadcaster)
		if !ok || !p.RecordOnly || asked[app] {
			continue
		}
		asked[app] = true
		for _, id := range app.RevokedSince(since) {
			o := jobrecord.Observation{ID: id, At: time.Now(), OnlyIfWaiting: true}
			setRevoked(&o)
			b.add(o)
		}
	}
}

// flush writes batches until one is not full, so that it does not chase single jobs.
func (b *observer) flush(ctx context.Context) {
	for b.store.Outage() == nil && b.store.ID() != "" {
		batch := b.oldest()
		if len(batch) == 0 || b.store.Observe(ctx, batch) != nil { // the store reports its outage
			return
		}
		b.written(batch)
		if len(batch) < observeBatch {
			return
		}
	}
}

// warnings reports that observations have recently been dropped.
func (b *observer) warnings(now time.Time) []supervisor.Warning {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.dropped == 0 || now.Sub(b.droppedAt) > droppedFor {
		return nil
	}
	return []supervisor.Warning{{
		Kind: warning.RecordsDropped, Name: storeName(b.store),
		Cause:  display.CountPhrase(b.dropped, "change of a job record was", "changes of job records were") + " dropped, because the database was unavailable or too slow. The jobs were not affected.",
		Remedy: "Check the database. The records of those jobs are missing, or show an earlier state.",
	}}
}
