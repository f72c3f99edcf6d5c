package job

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/task"
)

// Message converts j to the type that codecs encode.
func Message(j *task.Job) *task.Message {
	return &task.Message{
		ID: j.ID, Name: j.Name, Args: j.Args, Kwargs: j.Kwargs, Headers: j.Headers, Expires: j.Expires, Priority: j.Priority, Then: j.Then,
	}
}

// Publication encodes m with c and returns a persistent publication that is routed to queue through
// the default exchange.
func Publication(c task.Codec, queue string, m *task.Message, now time.Time) (*broker.Publication, error) {
	routed := *m
	routed.Queue = queue // Dramatiq sends a job's retry to the queue that its body names
	raw, err := c.Encode(&routed)
	if err != nil {
		return nil, err
	}
	if len(m.Then) > 0 && raw.ContentType != ContentType {
		return nil, fmt.Errorf("the codec %s does not support chains: use the codec json", c.Name())
	}
	for i := range m.Then {
		if step := &m.Then[i]; step.Delay > 0 {
			if err := canWait(cmp.Or(step.Queue, queue), now.Add(step.Delay), now); err != nil {
				return nil, fmt.Errorf("step %d: %w", i+2, err)
			}
		}
	}
	p := &broker.Publication{RoutingKey: queue, Body: raw.Body}
	p.ContentType = raw.ContentType
	p.Headers = maps.Clone(raw.Headers)
	p.Type = raw.Type
	p.MessageID = cmp.Or(raw.MessageID, m.ID)
	p.Persistent = true
	p.Priority = m.Priority
	p.Timestamp = now.Truncate(time.Second)
	if !m.Expires.IsZero() {
		setHeader(p, HeaderExpires, m.Expires.UTC().Format(time.RFC3339Nano))
	}
	return p, nil
}

// Postpone routes p through the delay queues so that it arrives in queue at the due time. It returns
// an error if the delay is too long or the queue's name cannot be used with delays.
func Postpone(p *broker.Publication, queue string, due, now time.Time) error {
	err := canWait(queue, due, now)
	if err == nil {
		delayqueue.Postpone(p, queue, due, now)
	}
	return err
}

func canWait(queue string, due, now time.Time) error {
	if due.Sub(now) > delayqueue.MaxDelay {
		return fmt.Errorf("the due time %s is more than a year from now", due.UTC().Format(time.RFC3339))
	}
	return delayqueue.Routable(queue)
}

// Inherit sets the parent's id in the headers of p, and propagates the parent's trace context.
func Inherit(p *broker.Publication, parent *task.Message) {
	setHeader(p, HeaderParent, parent.ID)
	for name, longest := range TraceHeaders() {
		if value := parent.Headers[name]; len(value) <= longest {
			setHeader(p, name, value)
		}
	}
}

// TraceHeaders yields the headers of the W3C trace context, each with the length up to which the
// standard requires it to be propagated.
func TraceHeaders() iter.Seq2[string, int] {
	return func(yield func(string, int) bool) {
		_ = yield("traceparent", 512) && yield("tracestate", 512) && yield("baggage", 8192)
	}
}

func setHeader(p *broker.Publication, name, value string) {
	if value == "" {
		return
	}
	if p.Headers == nil {
		p.Headers = map[string]any{}
	}
	p.Headers[name] = value
}
