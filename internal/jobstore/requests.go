package jobstore

import "time"

// Queue is the queue on which instances with a store answer requests. A request is an ordinary call
// of one of the tasks below, with the job's id as its first argument. The result is a [Record]
// without Args. docs/reference/store.md describes the messages.
const Queue = "magne.v1.jobs"

// The tasks of Queue.
const (
	TaskStatus = "magne.status"
	TaskWait   = "magne.wait" // its optional second argument is a timeout in seconds
	TaskCancel = "magne.cancel"
	TaskSignal = "magne.signal" // its further arguments are the signal's name and, optionally, its value
)

// TaskReplayed is the task of Queue that calls [Store.Replayed]. Its keyword arguments are a [Replay],
// and it has no result. A TaskStatus with the keyword argument now returns the time for it.
const TaskReplayed = "magne.replayed"

// MaxWait is the longest time that one request of TaskWait waits for the job to end. The caller
// repeats the request until the state is final.
const MaxWait = 10 * time.Second

// The error kinds of a request that has failed.
const (
	KindInvalid     = "invalid_request"   // repeating the request does not help
	KindUnavailable = "store_unavailable" // the database has failed
)
