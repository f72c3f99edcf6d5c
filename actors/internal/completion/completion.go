package completion

// Plan is what must still happen before a job's message is acked.
type Plan struct {
	Delay   bool // wait before publishing
	Publish bool // publish a retry, a dead letter or follow-up jobs
	Record  bool // write the outcome to the job store
	Reply   bool // reply to the caller

	// Acked means that the task acked its message before it ended, so no delivery is needed.
	Acked bool
	// Claimed means that the task has succeeded and holds its job in the store. Other instances wait
	// for its record, so it is completed even without a delivery.
	Claimed bool
}

// Event is something that happens to a finished job.
type Event uint8

// The events.
const (
	Resumed   Event = iota // the message of a remembered job has been redelivered
	Due                    // a delay or a backoff is over
	Confirmed              // the broker or the spool has the publication, or the reply has been dropped
	Refused                // the publication or the reply has failed, and may be tried again
	Recorded               // the store has committed the outcome
	Lost                   // the last delivery is lost
	Adopted                // a redelivery has arrived while the job was being completed
	Blocked                // the broker has been blocking publishers for a while
	GiveUp                 // there is no more time to complete the job
)

// Step is what the router does next.
type Step uint8

// The steps. Ack, Return and Remember end the job.
const (
	None     Step = iota // keep waiting for the step in progress
	Delay                // start the delay; Due follows
	Publish              // Confirmed or Refused follows
	Backoff              // wait before the failed step is repeated; Due follows
	Record               // Recorded follows
	Reply                // Confirmed or Refused follows
	Ack                  // ack the message
	Return               // return the message to its queue
	Remember             // keep the State for the redelivery
)

// State is the progress of one finished job.
type State struct {
	Plan
	Doing Step // the last step other than None

	lost bool // the job has no delivery
}

// Next takes an event and returns the step that follows from it.
func (s *State) Next(e Event) Step {
	step := s.next(e)
	if step != None {
		s.Doing = step
	}
	return step
}

func (s *State) next(e Event) Step {
	switch {
	case e == Resumed:
		s.lost = false
		return s.proceed()
	case s.Doing >= Ack: // a late confirm saves the redelivery from publishing again
		s.Publish = s.Publish && e != Confirmed
		return None
	case e == Lost:
		s.lost = !s.Acked
		if s.continues() {
			return None
		}
		return Remember
	case e == Adopted:
		s.lost = false
		return None
	case e == GiveUp:
		return s.giveUp()
	}
	return s.advance(e)
}

// advance handles an event that may end the step in progress.
func (s *State) advance(e Event) Step {
	waiting := s.Doing == Delay || s.Doing == Backoff
	publishing := s.Doing == Publish || s.Doing == Reply
	switch {
	case e == Due && waiting:
		s.Delay = false
	case e == Confirmed && s.Doing == Publish:
		s.Publish = false
	case e == Recorded && s.Doing == Record:
		s.Record = false
	case e == Confirmed && s.Doing == Reply:
		s.Reply = false
	case e == Blocked && s.Doing == Reply: // only consumers can end a broker's alarm, so they must not wait for it
		s.Reply = false
	case e == Refused && publishing:
		return Backoff
	default:
		return None
	}
	return s.proceed()
}

// continues reports whether the next step is taken even if the delivery is lost. Otherwise another
// instance may get the redelivery and run the task again, which would publish everything twice.
func (s *State) continues() bool {
	if !s.lost {
		return true
	}
	mayPublishTwice := s.Publish && !s.Claimed
	return s.Record && !mayPublishTwice
}

func (s *State) proceed() Step {
	switch {
	case !s.continues():
		return Remember
	case s.Delay:
		return Delay
	case s.Publish:
		return Publish
	case s.Record:
		return Record
	case s.Reply:
		return Reply
	}
	return Ack
}

// giveUp acks a job that lacks only its reply, since its work is done.
func (s *State) giveUp() Step {
	lacksRecord := s.Record && !s.Acked
	switch {
	case s.lost:
		return Remember
	case s.Publish, lacksRecord:
		return Return
	}
	return Ack
}

// Begin returns the State of a job whose task has just ended, and its first step. delivered is false
// if the job has already lost its delivery.
func Begin(p Plan, delivered bool) (State, Step) {
	s := State{Plan: p, lost: !delivered && !p.Acked}
	s.Doing = s.proceed()
	return s, s.Doing
}
