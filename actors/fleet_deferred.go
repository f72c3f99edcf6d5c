package actors

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/task/codec"
)

// This file answers the commands that list and delete the jobs of stored backlogs, and pauses pools for a purge.

// maxListedBytes keeps a reply well below the broker's limit for a message.
const maxListedBytes = 4 << 20

// HandleDeferred implements fleet.DeferredHandler.
func (in instance) HandleDeferred(ctx context.Context, r fleet.DeferredRequest) (out fleet.DeferredResult, err error) {
	s := in.system
	j := s.records
	if j != nil {
		out.HasStore = j.ID() == "" || in.member.OtherStore(j.ID()) == ""
	}
	switch {
	case r.Pause != "":
		out.PauseResult, err = s.pauseForPurge(ctx, r.Pause, r.Client)
	case r.Resume != "":
		for _, p := range s.pools.all() {
			p.endPurgePause(r.Client)
		}
	case r.Recount && j != nil:
		err = j.counter.CountNow(ctx)
	case r.List == nil && r.ListRetries == nil && len(r.Delete)+len(r.MoveRetries) == 0:
		out.Scheduled = s.countETAJobs()
	case r.Scheduled && r.List != nil:
		out.Listing, err = s.listETAJobs(ctx, r.List)
	case r.Scheduled:
		out.Deleted, err = s.deleteETAJobs(ctx, r.Delete)
	case !out.HasStore:
		err = errors.New("this instance does not have the fleet's job store")
	case r.List != nil:
		out.Listing, err = j.ListBacklog(ctx, *r.List)
		for i := range out.Listing.Jobs {
			shortenListed(&out.Listing.Jobs[i], r.List.Omit)
		}
	case r.ListRetries != nil:
		out.Listing, err = j.ListStepRetries(ctx, *r.ListRetries)
		for i := range out.Listing.Jobs {
			shortenListed(&out.Listing.Jobs[i], "")
		}
	case len(r.MoveRetries) > 0:
		out.Deleted, err = j.RescheduleStepRetries(ctx, r.MoveRetries, r.Due)
	default:
		out.Deleted, err = j.DeleteListed(ctx, r.Delete)
	}
	return out, err
}

// shortenListed removes the part of a message that the command does not need, and a body that is too large for a reply.
func shortenListed(j *jobrecord.ListedJob, omit jobrecord.Omission) {
	if omit == "" && len(j.Encoded) <= maxListedBytes {
		return
	}
	d, err := dlq.Decode(j.Encoded)
	j.Encoded = nil // the command shows a damaged message
	if err != nil {
		return
	}
	j.Described = new(dlq.Describe(d, j.Queue))
	if omit == jobrecord.OmitMessage {
		return
	}
	d.RoutingKey = j.Queue // as in the command, because a job without an id is known by a hash of this and its body
	l := dlq.Read(d)
	d.MessageID = l.ID
	d.Type = l.Task
	j.OmittedBytes = len(d.Body)
	d.Body = nil
	j.Encoded, _ = dlq.Encode(d) // it has been encoded before
}

// heldByPurge is the reason why a pool does not consume while a command purges its queue.
const heldByPurge = treenode.PurgeDetail

// purgePauses holds a pool's pauses for purges. They are independent of an operator's pause, and of each other.
type purgePauses struct {
	timers sync.Map // by client; each ends its pause in case the command dies
}

func (p *purgePauses) active() bool {
	for range p.timers.Range {
		return true
	}
	return false
}

// pauseForPurge pauses the pools of a queue that keep records or can defer jobs, and blocks until they have returned their waiting jobs.
func (s *System) pauseForPurge(ctx context.Context, queue, client string) (out fleet.PauseResult, err error) {
	for _, p := range s.pools.all() {
		if p.Queue.Name != queue || !p.pausesForPurge() {
			continue
		}
		out.Paused = true
		out.WasActive = out.WasActive || p.heldBy() == ""
		old, renewed := p.purges.timers.Swap(client, time.AfterFunc(fleet.PurgePause, func() { p.endPurgePause(client) }))
		if renewed {
			old.(*time.Timer).Stop()
			continue
		}
		p.log.Info("paused while its queue is purged")
		err = errors.Join(err, s.applyIntake(ctx, p))
	}
	return out, err
}

// pausesForPurge is false for a framework's pool. A pause would return its jobs for later to the queue, where the
// purge would delete them.
func (p *pool) pausesForPurge() bool {
	switch p.Codec.Name() {
	case codec.Celery{}.Name(), codec.Dramatiq{}.Name():
		return false
	}
	return p.Store || p.hasLimits()
}

// hasLimits reports whether a limit or fair queuing can defer the pool's jobs.
func (p *pool) hasLimits() bool {
	return p.Fair != "" || p.Throttle != "" || p.limits.hasTaskThrottles() || p.backlog.uniqueWaits.Load()
}

func (p *pool) endPurgePause(client string) {
	if timer, found := p.purges.timers.LoadAndDelete(client); found {
		timer.(*time.Timer).Stop()
		p.log.Info("the pause for a purge has ended")
		p.send(p.broker, &intakeChanged{pool: p.pools.current(p)})
	}
}
