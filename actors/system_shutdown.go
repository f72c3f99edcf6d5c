package actors

import (
	"time"

	"github.com/magne-actors/magne-actors/internal/chans"
)

const (
	// gracefulCancelWait is how long tasks have to return after Options.Shutdown has passed and their
	// contexts are cancelled. forcedCancelWait is the same after Abort.
	gracefulCancelWait = time.Second
	forcedCancelWait   = 500 * time.Millisecond
	// gracefulClose and forcedClose limit the time for flushing the last acks.
	gracefulClose = 5 * time.Second
	forcedClose   = 700 * time.Millisecond
	// forcedStop is the longest time from Abort until Run returns. Deliveries that are still
	// unsettled return to their queues when the connection closes.
	forcedStop = 1900 * time.Millisecond
	// requestDrain limits the wait for the last requests to the job store. The rest return to their queue.
	requestDrain = 2 * time.Second
	// drainReport is how often a shutdown logs that it is waiting for tasks.
	drainReport = 2 * time.Second
)

// drainer shuts a System down. ended receives the result of the supervision tree when that stops.
type drainer struct {
	*System
	ended <-chan error
}

// run stops the consumers, then waits for the routers and their tasks, then flushes the acks. over
// reports that the supervision tree stopped by itself meanwhile, with err.
func (s drainer) run() (over bool, err error) {
	s.log.Info("draining", "in_flight", s.pools.inFlight(), "shutdown", s.opts.Shutdown)
	s.stop.draining.Store(true)
	s.tellBroker(&drain{})
	requests := s.pools.requestPool()
	why, err := s.finish(without(s.pools.all(), requests), s.opts.Shutdown)
	if why != drainOver && requests != nil { // last, because tasks and applications send requests meanwhile
		requests.leaving.Store(true)
		chans.Notify(s.storeChanged)
		s.tellBroker(&drainPool{requests})
		why, err = s.awaitDrained([]*pool{requests}, s.abort, requestDrain)
	}
	if why == drainOver {
		return true, err
	}
	return s.closeSession()
}

// finish waits for the running tasks of draining pools, and cancels those that take too long.
func (s drainer) finish(pools []*pool, within time.Duration) (drainEnd, error) {
	why, err := s.awaitDrained(pools, s.abort, within)
	if why == drainLate && !chans.IsClosed(s.abort) {
		s.cancelTasks(pools, ErrShutdown, gracefulCancelWait)
		why, err = s.awaitDrained(pools, s.abort, 2*gracefulCancelWait)
	}
	if why == drainLate && chans.IsClosed(s.abort) {
		s.cancelTasks(pools, ErrAborted, forcedCancelWait)
		why, err = s.awaitDrained(pools, nil, 2*forcedCancelWait)
	}
	return why, err
}

func (s drainer) cancelTasks(pools []*pool, cause error, grace time.Duration) {
	s.log.Warn("cancelling the running jobs", "in_flight", s.pools.inFlight(), "cause", cause)
	for _, p := range pools {
		p.toRouter(&cancelTasks{cause, grace})
	}
}

// closeSession closes the session with the broker, which flushes the pending acks.
func (s drainer) closeSession() (over bool, err error) {
	closed := make(chan struct{}, 1)
	abort := s.abort
	limit := time.NewTimer(gracefulClose + time.Second/2)
	defer limit.Stop()
	again := time.NewTicker(askAgain)
	defer again.Stop()
	for {
		s.tellBroker(&closeSession{gracefulClose, closed})
		select {
		case <-again.C:
		case <-abort:
			limit.Reset(forcedClose)
			abort = nil
		case <-closed:
			s.log.Info("drained", "unsettled", s.pools.inFlight())
			return false, nil
		case err = <-s.ended:
			return true, err
		case <-limit.C:
			s.log.Warn("the broker connection did not close in time; unacknowledged messages return to their queues", "unsettled", s.pools.inFlight())
			return false, nil
		}
	}
}

// drainEnd is how awaitDrained ended.
type drainEnd uint8

const (
	drainDone drainEnd = iota
	drainLate          // the time ran out, or Abort was called
	drainOver          // the supervision tree has ended
)

// awaitDrained blocks until the pools are drained, the time runs out, abort is closed or the tree
// stops. It logs the progress.
func (s drainer) awaitDrained(pools []*pool, abort <-chan struct{}, within time.Duration) (drainEnd, error) {
	limit := time.NewTimer(within)
	defer limit.Stop()
	report := time.NewTicker(drainReport)
	defer report.Stop()
	for _, p := range pools {
		for drained := p.gaveUp.Load() != nil; !drained; { // a pool that gave up has no router to wait for
			select {
			case <-p.drained:
				drained = true
			case err := <-s.ended:
				return drainOver, err
			case <-abort:
				return drainLate, nil
			case <-limit.C:
				return drainLate, nil
			case <-report.C:
				s.log.Info("waiting for running jobs", "in_flight", s.pools.inFlight())
			}
		}
	}
	return drainDone, nil
}

// awaitEnd blocks until the supervision tree has stopped, or until forcedStop after Abort.
func (s drainer) awaitEnd() error {
	select {
	case err := <-s.ended:
		return err
	case <-s.abort:
	}
	limit := time.NewTimer(time.Until(s.aborted.Load().Add(forcedStop)))
	defer limit.Stop()
	select {
	case err := <-s.ended:
		return err
	case <-limit.C:
		s.log.Warn("the forced shutdown has reached its time limit; errors about lost workers or a closed database may follow",
			"limit", forcedStop)
		return nil
	}
}
