package job

// The headers that a pool adds to retries and dead letters. docs/dead-letters.md describes them.
const (
	HeaderAttempt     = "x-attempt"          // number of the next attempt; absent means 1
	HeaderReason      = "x-reason"           // why the message is a dead letter
	HeaderError       = "x-error"            // error text of the last attempt
	HeaderFirstSeen   = "x-first-seen"       // when the first failed attempt ended, RFC 3339
	HeaderNode        = "x-node"             // host name of the instance
	HeaderQueue       = "x-queue"            // the queue that the message was consumed from
	HeaderLost        = "x-magne-lost"       // how many worker processes have died while running the job
	HeaderLostAmong   = "x-magne-lost-among" // how many jobs the last of the lost processes was running; absent if only this one
	HeaderSnoozes     = "x-magne-snoozes"    // how often task.Retry has deferred the job
	HeaderKind        = "x-error-kind"       // task.ErrorKind of the error
	HeaderCrashReport = "x-autopsy"          // crash report of the last worker process that died
	HeaderTraceback   = "x-traceback"        // the worker's traceback for the error
	HeaderStripped    = "x-stripped"         // true if headers of the publisher were removed because of their size
)

// HeaderReplays counts how often a dead letter has been replayed.
const HeaderReplays = "x-replays"

// HeaderReplayedAt is the time of the last replay, in RFC 3339 format.
const HeaderReplayedAt = "x-replayed-at"
