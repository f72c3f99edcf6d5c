package job

// A sender replaces a job in three steps: it calls TaskRevision, publishes the new job with the answer in
// HeaderRevision, and calls TaskReplace. Both tasks are in the job store's queue; docs/reference/store.md describes them.
const (
	TaskRevision = "magne.revision"
	TaskReplace  = "magne.replace"
	// HeaderRevision is one of the job's own headers, which the JSON format has in the body.
	HeaderRevision = "x-magne-revision"
	// HeaderUnlessPending accompanies HeaderRevision if the job shares a pending one. It has jobrecord.Origin.Shares.
	HeaderUnlessPending = "x-magne-unless-pending"
)
