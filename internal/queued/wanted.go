package queued

import "context"

// Wanted has the ids of the jobs that are to get records. A value is true if the application has chosen the id, which
// may then have a record already. It travels in the context of a send, because an application may wrap the publisher.
type Wanted map[string]bool

type wantedKey struct{}

// With adds an id. Like append, it accepts nil.
func (w Wanted) With(id string, chosen bool) Wanted {
	if w == nil {
		w = Wanted{}
	}
	w[id] = chosen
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
