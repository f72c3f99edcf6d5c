package requests

import (
	"context"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/taskcontext"
	"github.com/magne-actors/magne-actors/task"
)

// This file keeps a copy of an answered request from changing a later job with the same id. The requests that
// name a revision, a version or a time do not need it.

// keyBytes is the length of the hash that identifies a request.
const keyBytes = 16

// once calls change with a context in which the store changes no job after a copy of m has been answered.
func (h *handlers) once(ctx context.Context, m *task.Message, change func(context.Context) error) error {
	return h.onceSince(ctx, m, sentBy(ctx, time.Now()), change)
}

// onceSince is like once. Unless m is redelivered, only an answer after since counts.
func (h *handlers) onceSince(ctx context.Context, m *task.Message, since time.Time, change func(context.Context) error) error {
	if m.ID == "" { // nothing tells its copies from other requests
		return change(ctx)
	}
	content := fmt.Sprintf("%q %q %q %q", m.ID, m.Name, m.Args, m.Kwargs)
	r := jobrecord.Request{Key: durable.Hash(content, keyBytes), Redelivered: m.Redelivered, SentBy: since}
	if err := change(jobrecord.WithRequest(ctx, r)); err != nil {
		return err
	}
	return h.Store.NoteAnswered(ctx, r)
}

// timestampMargin allows for a timestamp that is rounded down to seconds, and for a sender's clock that is a second behind.
const timestampMargin = 2 * time.Second

// sentBy returns a time by which the request had been sent. That is long ago if this instance was frozen, or if the
// network has delayed the request.
func sentBy(ctx context.Context, now time.Time) time.Time {
	call, isCall := ctx.Value(taskcontext.ResultKey{}).(Call)
	if !isCall || call.Timestamp().IsZero() {
		return now
	}
	if sent := call.Timestamp().Add(timestampMargin); sent.Before(now) {
		return sent
	}
	return now
}
