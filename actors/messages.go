package actors

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/broker"
)

// assign sends a run to a worker, and finished sends it back to the router. They are conversions of
// the run's pointer, so sending them allocates nothing.
type (
	assign   run
	finished run
	// settleEarly asks the router to ack the message of a running task; see task.Settle.
	settleEarly run
)

// Messages to the router.
type (
	// arrivals carries new runs from the pump, which has already counted them against the watermark.
	arrivals struct{ runs []*run }

	workerUp struct {
		worker int
		start  int64
		pid    *actor.PID
	}
	// workerDown says that an incarnation of a worker has ended. Its waiting runs move to other
	// workers.
	workerDown struct {
		worker int
		start  int64
	}

	// capacityChanged says that the capacity of a worker process has changed, and whether the process
	// accepts tasks.
	capacityChanged struct {
		worker int
		pid    *actor.PID
		able   bool
	}

	// requeueWaiting follows the last arrivals of a cancelled consumer, which is closed once its
	// deliveries are settled. from is nil if the pool had no consumer. The router notifies done unless
	// it is nil.
	requeueWaiting struct {
		from *subscription
		done chan<- struct{}
	}

	// unreadDeliveries has the deliveries of a cancelled consumer that the pump has not made runs of.
	unreadDeliveries struct {
		from *subscription
		tags []uint64
	}

	// speedCheckDue tells the router to check whether the pool has become slow.
	speedCheckDue struct{}

	// consumerLost follows the last arrivals of a consumer that has died. The broker redelivers its
	// unsettled messages.
	consumerLost struct{ from *subscription }

	// publishDue ends the delay before a run's message is published. published reports the result.
	publishDue struct{ run *run }
	published  struct {
		run     *run
		reply   bool // the message was the reply to a call
		err     error
		errs    []error         // one entry for each publication, unless err is nil
		release func(keep bool) // if not nil, the spool holds the message until this is called
	}

	// sweep tells the router to look for tasks that have outlived their timeout.
	sweep struct{}

	// drain starts a graceful shutdown: waiting runs are requeued and running ones may finish.
	// intakeClosed says that no more arrivals will come.
	drain        struct{}
	intakeClosed struct{}
	// cancelTasks cancels the running tasks. requeueAll requeues those that have not returned after
	// the grace period.
	cancelTasks struct {
		cause error
		grace time.Duration
	}
	requeueAll struct{}
	// stopNow tells a stopping router to stop waiting for publisher confirms.
	stopNow struct{}
)

// abandon tells a worker that a stuck task occupies its goroutine or thread.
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

	// sessionBlocked says that the broker has started or stopped blocking publishers.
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
		prefetch   int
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

	// intakeChanged asks the broker actor to apply the pool's current settings to its consumer. done
	// is notified when any unwanted deliveries have been requeued. It is nil or has capacity 1.
	intakeChanged struct {
		pool *pool
		done chan<- struct{}
	}
	// consumerIdle says that the last delivery of a cancelled consumer is settled.
	consumerIdle struct{ consumer broker.Consumer }
	// drainPool is like drain for a single pool. forgetPool follows when that pool has stopped.
	drainPool  struct{ pool *pool }
	forgetPool struct{ pool *pool }

	publish struct {
		pool          *pool
		run           *run
		consumer      broker.Consumer // consumer of the original delivery; nil if the message is published without it
		what          []*broker.Publication
		declareDelays bool // declare the delay queues for the jobs that have a delay
		delayed       bool // the message is a retry that goes through the delay queues
		reply         bool // the message is the reply to a call
		tries         int  // earlier attempts that have failed
		asked         time.Time
	}
	// starving says that a consumer gets nothing although messages wait.
	starving struct {
		pool   *pool
		answer string
	}
	// redeclare says that a message was unroutable, so its queue must have been deleted. gone means
	// that it was the queue that the pool consumes.
	redeclare struct {
		pool *pool
		gone bool
	}
	// redeclared says that the deleted queue of a consumer has been declared again.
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
