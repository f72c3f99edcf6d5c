package queued

import "context"

// Wanted has the ids of the jobs that are checked or get records because of how the application has sent them. It
// travels in the context of a send, because an application may wrap the publisher.
type Wanted map[string]Reason

// Reason says why a job is to get a record. The zero value means that it gets none.
type Reason struct {
	Asked    bool // the application has asked for it, and so is warned of failures
	ChosenID bool // the application has chosen the id, which an earlier job may have
	Delayed  bool
}

type wantedKey struct{}

// With adds an id, unless its job gets no record. Like append, it accepts nil.
func (w Wanted) With(id string, why Reason) Wanted {
	if why == (Reason{}) {
		return w
	}
	if w == nil {
		w = Wanted{}
	}
	w[id] = why
	return w
}

// Has reports whether the job with an id is to get a record.
func (w Wanted) Has(id string) bool {
	_, found := w[id]
	return found
}

// Context returns the context in which to send the jobs.
func (w Wanted) Context(ctx context.Context) context.Context {
	if w == nil {
		return ctx
	}
	return context.WithValue(ctx, wantedKey{}, w)
}

// WantedIn returns the ids in the context of a send, or nil.
func WantedIn(ctx context.Context) Wanted {
	w, _ := ctx.Value(wantedKey{}).(Wanted)
	return w
}
