package process

// Settlement holds the parts of a worker's reply that concern the task's message and not its outcome.
//
// It is for internal use, and may change in any release.
type Settlement uint8

const (
	// Unconfirmed means that the task has published a message on its own connection, and the broker has
	// not confirmed it. If the task's delivery is lost, that message may be lost too.
	Unconfirmed Settlement = 1 << iota
	// Reject means that the message is to be rejected instead of acked, so that the broker passes it to
	// the queue's dead-letter exchange. It comes only with an error.
	Reject
	// Expected means that the application has declared the task's error as expected, so that the job is
	// neither retried nor counted as a failure. It comes only with an error.
	Expected
)

// SettlementObserver may be implemented by the context of a task.
//
// It is for internal use, and may change in any release.
type SettlementObserver interface {
	// Settlement is called before Run returns, unless s is zero. It must not block.
	Settlement(s Settlement)
}

// tellSettlement passes the Settlement in the worker's reply to the task's context.
func (c *call) tellSettlement() {
	var s Settlement
	if c.result.Unconfirmed {
		s |= Unconfirmed
	}
	if c.result.Reject {
		s |= Reject
	}
	if c.result.Expected {
		s |= Expected
	}
	if s == 0 {
		return
	}
	if o, ok := c.ctx.(SettlementObserver); ok {
		o.Settlement(s)
	}
}
