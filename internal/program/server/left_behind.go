package server

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/align"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/admin/localdata"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file warns about unfinished jobs in local data that nothing will run.

const (
	// leftBehindEvery is how often an instance looks. It reads data only after a change.
	leftBehindEvery = 5 * time.Second
)

// leftBehind belongs to one goroutine, except for its warnings.
type leftBehind struct {
	config *config.File
	own    *ownBroker      // may be nil
	queues func() []string // those of the pools

	counted  map[localdata.Source]*countedJobs
	consumed map[string]bool // the queues that another program has been seen to consume
	ours     []string        // the result of queues at the last check
	shown    atomic.Pointer[[]supervisor.Warning]
}

// countedJobs is the result of reading a source.
type countedJobs struct {
	jobs      localdata.ByQueue
	schedules int
	holds     int
	version   string    // the source is read again when this changes
	next      time.Time // and not before this, which limits the cost for large ones
}

// String returns a list such as "2 queued jobs, 1 schedule", or "" if there is nothing.
func (c *countedJobs) String() string {
	text := c.jobs.Total().String()
	if c.schedules > 0 {
		text += ", " + display.Count(c.schedules, "schedule")
	}
	if c.holds > 0 {
		text += ", " + display.Count(c.holds, "held key")
	}
	return strings.TrimPrefix(text, ", ")
}

// watchLeftBehind starts the checks, which end with ctx.
func (in *instance) watchLeftBehind(ctx context.Context) (warnings func() []supervisor.Warning) {
	l := &leftBehind{config: in.config, own: in.own, counted: map[localdata.Source]*countedJobs{}, consumed: map[string]bool{}}
	l.queues = func() (all []string) {
		for _, p := range in.system.Stats() {
			all = append(all, p.Queue)
		}
		return all
	}
	l.shown.Store(new([]supervisor.Warning))
	changed := in.pauseForOldStore(ctx)
	// Goroutines: one that reads files, and ends with ctx.
	go func() {
		for ctx.Err() == nil {
			l.shown.Store(new(slices.Concat(changed.check(ctx), l.inUnusedDirs(ctx), l.inUnusedQueues(ctx))))
			select {
			case <-align.Next(leftBehindEvery):
			case <-ctx.Done():
			}
		}
	}()
	return func() []supervisor.Warning { return *l.shown.Load() }
}

func (l *leftBehind) count(ctx context.Context, s localdata.Source, version string) *countedJobs {
	const pauseFactor = 100
	began := time.Now()
	if c := l.counted[s]; c != nil && (c.version == version || began.Before(c.next)) {
		return c
	}
	jobs, _ := s.Count(ctx) // an old store has no suspended jobs, and unreadable files are no evidence of any
	schedules, _ := s.CountSchedules(ctx)
	holds, _ := s.CountHolds(ctx)
	l.counted[s] = &countedJobs{jobs, schedules, holds, version, began.Add(pauseFactor * time.Since(began))}
	return l.counted[s]
}

// versionOf changes when the files of a source are written.
func versionOf(s localdata.Source) string {
	var latest time.Time
	note := func(info os.FileInfo, err error) {
		if err == nil && info.Size() > 0 && info.ModTime().After(latest) {
			latest = info.ModTime()
		}
	}
	entries, _ := os.ReadDir(s.Broker) // it may be ""
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), localdata.StoreName) { // the instance may still use that
			note(e.Info())
		}
	}
	note(os.Stat(s.Store))
	return latest.String()
}

func (l *leftBehind) inUnusedDirs(ctx context.Context) (all []supervisor.Warning) {
	for _, dir := range localdata.Candidates(l.config) {
		s, _ := localdata.Unused(l.config, dir)
		if jobs := l.count(ctx, s, versionOf(s)).String(); jobs != "" {
			all = append(all, supervisor.Warning{
				Kind: warning.JobsLeftBehind, Name: dir,
				Cause:  fmt.Sprintf("%s holds %s, which no instance reads.", cmp.Or(s.Broker, s.Store), jobs),
				Remedy: remedyForDir(dir, s, l.config.HasStore()),
			})
		}
	}
	return all
}

// remedyForDir says how the jobs in the unused parts of a data directory can continue.
func remedyForDir(dir string, unused localdata.Source, hasStore bool) string {
	migrate := fmt.Sprintf("`magne-actors migrate %s` moves them to this instance.", dir)
	if unused.Store == "" || hasStore {
		return migrate
	}
	const turnOn = "This instance has no job store. Turn it on again with `store: true` in the pool"
	if unused.Broker == "" {
		return turnOn + ", restart the instance, and keep the setting until these jobs have run."
	}
	return turnOn + ", and restart the instance. Then " + migrate
}

// inUnusedQueues reports the jobs on the instance's own broker whose pool is gone.
func (l *leftBehind) inUnusedQueues(ctx context.Context) (all []supervisor.Warning) {
	ready := l.unusedQueues()
	if len(ready) == 0 {
		return nil
	}
	names := slices.Sorted(maps.Keys(ready))
	s := localdata.Source{Broker: l.own.dir, Store: localdata.StoreFile(l.config)}
	version := fmt.Sprint(names, time.Now().Truncate(time.Hour))
	if slices.ContainsFunc(*l.shown.Load(), func(w supervisor.Warning) bool { return slices.Contains(names, w.Name) }) {
		version = time.Now().String() // so that the warning ends with its cause
	}
	stored := l.count(ctx, s, version).jobs
	for _, name := range names {
		counts := stored[name]
		counts.Queued = ready[name]
		counts.Dead = 0 // dead letters need no pool
		if jobs := counts.String(); jobs != "" {
			all = append(all, supervisor.Warning{
				Kind: warning.JobsLeftBehind, Name: name,
				Cause: fmt.Sprintf("The queue %s has %s, and no pool consumes it any more.", name, jobs),
				Remedy: fmt.Sprintf("Keep a pool for it until they have run. Under `run PROGRAM`, one task with this queue is enough. "+
					"If nobody needs them, run `magne-actors queue delete %s`.", name),
			})
		}
	}
	return all
}

// unusedQueues returns the lengths of the queues that had a pool, as their dead-letter queue shows, and that
// nothing else has consumed. At the first check, other programs may not have reconnected yet.
func (l *leftBehind) unusedQueues() map[string]int {
	before := l.ours
	l.ours = l.queues()
	if l.own == nil || before == nil {
		return nil
	}
	queues := l.own.Status().Queues
	exists := map[string]bool{}
	for _, q := range queues {
		exists[q.Name] = true
	}
	ready := map[string]int{}
	for _, q := range queues {
		workQueue, _ := localdata.Classify(q.Name, "")
		switch {
		case workQueue == "", !exists[amqp.DeadQueue(q.Name)], slices.Contains(before, q.Name), slices.Contains(l.ours, q.Name):
		case q.Consumers > 0:
			l.consumed[q.Name] = true
		case !l.consumed[q.Name]:
			ready[q.Name] = q.Ready
		}
	}
	return ready
}
