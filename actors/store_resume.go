package actors

import (
	"context"
	"log/slog"
	"slices"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file gives the resumer of package waitingjobs its view of the broker and the instance.

// resumerBroker implements waitingjobs.Broker.
type resumerBroker struct{ status *brokerStatus }

func (b resumerBroker) Accepts() error          { return b.status.accepts() }
func (b resumerBroker) Session() broker.Session { return b.status.liveSession() }

func (b resumerBroker) Publish(ctx context.Context, all []*broker.Publication, done func([]error)) {
	b.status.publish(ctx, all, done)
}

// liveSession returns the session with the broker, or nil.
func (s *brokerStatus) liveSession() broker.Session {
	if session := s.session.Load(); session != nil {
		return *session
	}
	return nil
}

// resumerInstance implements waitingjobs.Instance.
type resumerInstance struct {
	pools        *poolList
	member       *fleet.Member
	monitor      *storeMonitor
	stop         *shutdownState
	log          *slog.Logger
	requestsOnly bool
}

func (in *resumerInstance) Resumes() bool {
	if in.requestsOnly { // it would take the backlogs of pools that are about to start for abandoned
		return false
	}
	return !in.stop.draining.Load() // a job that it reserves just before it exits would wait for 10 s
}

func (in *resumerInstance) StoreUsable() bool { return in.monitor.hold.Load() == nil }

func (in *resumerInstance) HasPool(queue string) bool {
	return slices.ContainsFunc(in.pools.all(), func(p *pool) bool { return p.Queue.Name == queue })
}

func (in *resumerInstance) ReadsBacklog(queue string) bool {
	reads := func(p *pool) bool { return p.Store && p.Queue.Name == queue }
	return slices.ContainsFunc(in.pools.all(), reads) || in.member.MayHavePoolFor(queue)
}

func (in *resumerInstance) PoolsVersion() any { return in.pools.readers.Load() }

func (in *resumerInstance) LogWarnings(before, after []supervisor.Warning) {
	logWarningChanges(in.log, before, after)
}

func (in *resumerInstance) Go(f func(), failed func(error)) { goSafe(f, failed) }
