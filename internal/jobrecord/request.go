package jobrecord

import (
	"context"
	"time"
)

// Request is a delivery of a request that changes jobs.
type Request struct {
	Key         string // is the same for all copies of the request
	Redelivered bool
	SentBy      time.Time // this copy had been sent by then
}

type requestKey struct{}

// WithRequest returns a context with which the store changes no job once another copy of the request has been
// answered. The parameters of the store's methods are released, and cannot change.
func WithRequest(ctx context.Context, r Request) context.Context {
	return context.WithValue(ctx, requestKey{}, r)
}

// RequestOf returns the request from WithRequest.
func RequestOf(ctx context.Context) (r Request, ok bool) {
	r, ok = ctx.Value(requestKey{}).(Request)
	return r, ok
}
