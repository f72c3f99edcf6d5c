package actors

import (
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/credit"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/spans"
)

// poolFeatures has the state of the features of a pool. The type of each field says who writes it.
type poolFeatures struct {
	recorder  recorder
	records   *jobStore // nil if recorder is noRecords
	limits    poolLimits
	backlog   backlogStatus
	policies  poolPolicies
	scaling   poolScaling
	processes poolProcesses
	delays    poolDelays
	eta       etaStatus
	ages      deliveryAges
	abandoned abandonedTasks
	purges    *purgePauses // shared with the pool that replaces this one
	health    poolHealth
	outcomes  outcomes

	// These belong to the System.
	overrides *fleetOverrides // the pauses and cancellations that apply to all instances
	crashes   *crashEvidence
	tracer    *spans.Tracer // nil if tracing is off
}

// initFeatures gives each feature the state of a pool without a System.
func (p *pool) initFeatures() {
	p.recorder = noRecords{}
	p.limits = poolLimits{pool: p, throttle: poolThrottle{pool: p}, configured: new(configuredThrottles)}
	p.policies.current.Store(new(policySet))

	p.scaling.changes = make(changeLock, 1)
	p.scaling.size.Store(p.Size)
	p.scaling.configured.Store(p.Size)
	p.scaling.jobsWait = make(chan struct{}, 1)
	p.scaling.groups = new(credit.SizeGroups)
	p.processes.options.Store(p.Process)
	p.processes.since = time.Now()

	p.delays.routes = delayqueue.Routable(nextQueue(p)) == nil
	p.delays.declarer = new(delayqueue.Declarer)
	p.eta.onAdded = func() {}

	p.health.consumer.Store(&consumerState{state: LiveConnecting, since: time.Now()})
	p.outcomes.durations.setBounds(bounds())
	p.outcomes.waits.setBounds(waitBounds())
	p.pausedByOperator = new(atomic.Bool)
	p.purges = new(purgePauses)
	p.overrides = new(fleetOverrides)
	p.crashes = new(crashEvidence)
}
