package task

import "context"

// CurrentKey is the context key under which a running task's *Message is stored.
type CurrentKey struct{}

// Current returns the message of the task that ctx belongs to, so that handlers made by [Func] can
// read its id, attempt and headers. Outside a task it returns an empty message; a test can set one
// with context.WithValue(ctx, task.CurrentKey{}, m). The message must not be modified.
func Current(ctx context.Context) *Message {
	if m, ok := ctx.Value(CurrentKey{}).(*Message); ok && m != nil {
		return m
	}
	return &Message{}
}
