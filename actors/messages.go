package actors

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/broker"
)

// assign is a run on its way to a worker, finished one on its way back.
// Being the run itself they cost no allocation.
type (
	assign   run
	finished run
	// settleEarly is of a task that still runs; see task.Settle.
	settleEarly run
)

// Messages to the router.
type (
	// arrivals are new runs from the pump, counted in the watermark.
	arrivals struct{ runs []*run }

	workerUp struct {
		worker int
		start  int64
		pid    *actor.PID
	}
	// workerDown ends a generation of a worker: what it had not started goes to
	// others.
	workerDown struct {
		worker int
		start  int64
	}

	// workerAble says that the capacity of a slot has changed, and whether it takes tasks.
	workerAble struct {
		worker int
		pid    *actor.PID
		able   bool
	}

	// handBack follows the last arrivals of a consumer that was cancelled, which is closed
	// when its deliveries are settled. from is nil if there was none. The router closes
	// done, if it is not nil.
	handBack struct {
		from *subscription
		done chan<- struct{}
	}

	// lookAtPace has the router see whether the pool has become slow.
	lookAtPace struct{}

	// burstOver ends a router whose queue is empty; see Options.Burst.
	burstOver struct{}

	// consumerLost comes after the last arrivals of a consumer that died: what
	// it delivered belongs to somebody else now.
	consumerLost struct{ from *subscription }

	// publishDue ends the wait before a copy is published, published is the outcome.
	publishDue struct{ run *run }
	published  struct {
		run     *run
		err     error
		errs    []error         // of each publication, unless err is nil
		release func(keep bool) // not nil: the copy is in the spool and held back there
	}

	// sweep looks for tasks that have outlived their timeout.
	sweep struct{}

	// drain hands back what has not started and lets the rest finish;
	// intakeClosed says that no more arrivals will come.
	drain        struct{}
	intakeClosed struct{}
	// cancelTasks cancels what still runs; handBackAll hands back what runs even then.
	cancelTasks struct {
		cause error
		grace time.Duration
	}
	handBackAll struct{}
	// stopNow ends the wait of a router that is stopped by its supervisor.
	stopNow struct{}
)

// abandon tells a worker that the run's goroutine or thread is lost to it.
type abandon struct{ run *run }

// Messages to the broker actor.
type (
	routerUp   struct{ pool *pool }
	routerDown struct{ pool *pool }

	dial      struct{ epoch int }
	connected struct {
		epoch   int
		session broker.Session
		err     error
	}
	sessionLost struct {
		epoch int
		err   error
	}

	// sessionBlocked says that the broker takes no publications, or does again.
	sessionBlocked struct {
		epoch   int
		blocked bool
		reason  string
	}

	subscribe struct {
		pool *pool
		try  int
	}
	subscribed struct {
		pool       *pool
		try        int
		generation *generation // of the router that the consumer delivers to
		credit     int
		consumer   broker.Consumer
		err        error
	}
	declared struct {
		pool       *pool
		epoch, try int
		err        error
	}
	consumerEnded struct {
		pool     *pool
		consumer broker.Consumer
		err      error
	}

	// intakeChanged asks to look again whether and how the pool shall be consumed.
	// done is closed when what is not wanted any more has been handed back.
	intakeChanged struct {
		pool *pool
		done chan<- struct{}
	}
	// consumerIdle says that a retired consumer's last delivery is settled.
	consumerIdle struct{ consumer broker.Consumer }
	// drainPool ends the intake of one pool as drain does those of all; forgetPool follows when
	// it has ended.
	drainPool  struct{ pool *pool }
	forgetPool struct{ pool *pool }

	publish struct {
		pool     *pool
		run      *run
		consumer broker.Consumer // that the delivery is settled on afterwards; nil: it was before
		what     []*broker.Publication
		pave     bool // the way of those that are delayed is to be declared
		reply    bool // what is the reply to a call
		asked    time.Time
	}
	// starving says that a consumer gets nothing although messages wait.
	starving struct {
		pool   *pool
		answer string
	}
	// redeclare says that a copy reached no queue: somebody has deleted it. gone says
	// that it is the one that the pool consumes.
	redeclare struct {
		pool *pool
		gone bool
	}
	// redeclared says that the queue of a consumer was gone and is there again.
	redeclared struct {
		pool     *pool
		consumer broker.Consumer
	}

	// closeSession closes the session, and then sends to done, which has capacity 1.
	closeSession struct {
		within time.Duration
		done   chan<- struct{}
	}

	// crashed is the failure of a goroutine that the actor owns.
	crashed struct{ err error }
)
