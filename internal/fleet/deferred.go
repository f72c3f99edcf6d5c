package fleet

import (
	"context"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// OpDeferred carries a DeferredRequest of the commands `delayed` and `queue`. Like their work on the broker, it does
// not require a user from Options.Operators. The broker's permissions keep the senders of jobs out: the reply needs
// read permission on the fleet's exchange, and a deletion needs the random keys from a reply.
const OpDeferred = "deferred"

// PurgePause is how long a DeferredRequest pauses a pool. The command repeats its request while it runs.
const PurgePause = 10 * time.Second

// DeferredRequest has at most one subject. Without one, it finds the instances that have a job store or scheduled jobs.
type DeferredRequest struct {
	List   *jobrecord.BacklogQuery `json:"list,omitempty"`
	Delete []string                `json:"delete,omitempty"` // keys from a listing
	Pause  string                  `json:"pause,omitempty"`  // a queue; ignored unless the user is an operator
	Resume string                  `json:"resume,omitempty"` // ends only this client's Pause
	// Recount makes the instance count the waiting jobs now, so that its status shows a deletion.
	Recount bool `json:"recount,omitempty"`

	// Scheduled applies List or Delete to the jobs that wait in the instance, instead of those in the store.
	Scheduled bool `json:"scheduled,omitempty"`

	// ListRetries lists the durable jobs that wait for the retry of a step. MoveRetries has keys from that listing, and
	// gives those retries the time Due.
	ListRetries *jobrecord.BacklogQuery `json:"list_retries,omitempty"`
	MoveRetries []string                `json:"move_retries,omitempty"`
	Due         time.Time               `json:"due,omitzero"`

	Client string `json:"-"` // set by the receiver
}

// DeferredResult is the reply to a DeferredRequest.
type DeferredResult struct {
	HasStore bool                     `json:"has_store,omitempty"`
	Listing  jobrecord.BacklogListing `json:"listing,omitzero"`
	Deleted  []string                 `json:"deleted,omitempty"` // the keys that Delete or MoveRetries has changed
	PauseResult

	Scheduled map[string]int `json:"scheduled,omitempty"` // the jobs that wait in the instance, by queue
}

// PauseResult is the reply to DeferredRequest.Pause.
type PauseResult struct {
	Paused    bool `json:"paused,omitempty"`
	WasActive bool `json:"was_active,omitempty"` // nothing else had paused one of the pools
}

// DeferredHandler is implemented by an Instance that executes OpDeferred.
type DeferredHandler interface {
	// HandleDeferred is called on its own goroutine.
	HandleDeferred(ctx context.Context, r DeferredRequest) (DeferredResult, error)
}

// obey passes a command to the instance.
func (s *session) obey(ctx context.Context, c Command) (any, error) {
	if h, ok := s.opts.Instance.(DeferredHandler); ok && c.isDeferred() {
		return h.HandleDeferred(ctx, *c.Deferred)
	}
	return s.opts.Instance.Obey(ctx, c)
}

func (c Command) isDeferred() bool { return c.Op == OpDeferred && c.Deferred != nil }
