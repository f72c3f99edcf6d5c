package jobrecord

// DueGroup stands for the due jobs of one queue that have waited for the same kind of step. Groups are
// published independently, so that a large or failing one does not delay the others.
type DueGroup struct{ Queue, Kind string }

// Woken describes the jobs of one queue that have returned to it after a wait, and have not started since.
type Woken struct {
	Count int64
	ID    string // the lowest of their ids
}

// ResumeBatch is the greatest number of due jobs that are published together.
const ResumeBatch = 200

// KindBacklog is the Kind of the jobs that wait for a limit.
const KindBacklog = "backlog"
