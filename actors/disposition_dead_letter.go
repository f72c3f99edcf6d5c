package actors

// The reasons of dead letters, as the header x-reason gives them.
const (
	reasonDecode      = "decode"       // the pool's codec cannot decode the body
	reasonOversize    = "oversize"     // the body is larger than Pool.MaxBody
	reasonUnknownTask = "unknown_task" // no handler has that name
	reasonDiscarded   = "discarded"    // the handler or the policy said that trying again is useless
	reasonMaxAttempts = "max_attempts" // every attempt has failed
	reasonPanic       = "panic"        // every attempt has failed, the last by a panic
	reasonTimeout     = "timeout"      // every attempt has failed, the last by its timeout
	reasonMaxSnoozes  = "max_snoozes"  // task.Retry deferred the job too often
	reasonCancelled   = "cancelled"    // an operator or the application cancelled the job
	reasonLost        = "worker_lost"  // too many worker processes died while running the job
	reasonUnsupported = "unsupported"  // the job needs a feature of a newer release, or steps in a pool without records
	reasonExpired     = "expired"      // the job failed, and expired before its next attempt
	reasonUndelivered = "undelivered"  // a child job could not reach its queue

	reasonInstanceLost = "instance_lost"    // the whole instance crashed repeatedly while running the job
	reasonAckTimeout   = "consumer_timeout" // the job keeps outlasting the broker's time limit for an ack

	reasonIDReused  = "id_reused"  // the store has the id for a job with another task or other arguments
	reasonInvalidID = "invalid_id" // no record in the store can have the id
)

// deadLetter returns a new disposition that makes the job a dead letter.
func deadLetter(attempt int, reason string, err error) disposition {
	v := disposition{attempt: attempt, err: err}
	v.deadLetter(reason)
	return v
}

// deadLetter changes the disposition so that the job becomes a dead letter. No other code sets that
// action, so a search for "deadLetter(" finds every such decision and its reason.
func (v *disposition) deadLetter(reason string) {
	v.action = deadLetterIt
	v.reason = reason
}
