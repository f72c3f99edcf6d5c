package task

import (
	"context"
	"encoding/json"
	"errors"
	"time"
)

// Message is one task to run, as a Codec has decoded it from a delivery.
// A handler must not change it.
type Message struct {
	ID      string          // the publisher's id of the message; empty when it gave none
	Name    string          // which handler runs it
	Queue   string          // the queue that it came from
	Args    json.RawMessage // JSON array of positional arguments, or nil
	Kwargs  json.RawMessage // JSON object of named arguments, or nil
	Headers map[string]string
	// Attempt counts from 1; runs that ended with Retry do not count. Redelivered is true if the
	// broker has delivered the message before, so this attempt may already have run.
	Attempt     int
	Redelivered bool
	// LastAttempt is true if the job has no attempts left, so that it becomes a dead letter if this one
	// fails.
	LastAttempt bool
	// Lost is the number of worker processes that crashed while running this job. If it is above 0,
	// the job is suspected of causing the crashes; see docs/workers.md.
	Lost     int
	Deadline time.Time // zero when the pool has no timeout

	// NotBefore is the earliest start time, if the publisher set one in the message.
	NotBefore time.Time
	// Expires is the time after which the job is dropped instead of started. Zero means never.
	Expires time.Time
	// Priority makes the job start before jobs with a lower priority, if the queue has priorities.
	Priority uint8
	// Then holds the later steps of a chain. The first of them is sent when this task has succeeded.
	Then []Job
	// Published is the original message. It is set when the worker runs a Celery or Dramatiq
	// application, which decodes the message itself; Args and Kwargs are then nil.
	Published *Raw
}

// Handler runs a task. It returns nil on success, an error from Retry or Discard to choose what
// happens next, or any other error for a failed attempt. ctx is cancelled at the task's deadline and
// in a forced shutdown. A handler that ignores ctx cannot be killed.
type Handler interface {
	Handle(ctx context.Context, m *Message) error
}

// HandlerFunc is a function as a Handler.
type HandlerFunc func(ctx context.Context, m *Message) error

// Handle calls f.
func (f HandlerFunc) Handle(ctx context.Context, m *Message) error { return f(ctx, m) }

// Middleware wraps a handler; the first one given to Mux.Use is the outermost.
type Middleware func(Handler) Handler

// Raw is an encoded message, which a Codec reads and writes.
type Raw struct {
	MessageID   string
	Type        string
	ContentType string
	Headers     map[string]any // AMQP field table
	Body        []byte

	// ContentEncoding is the body's compression, its charset or both, and MaxBody its size limit after
	// decompression (0 means 1 MiB). Decode uses both.
	ContentEncoding string
	MaxBody         int

	Properties *Properties // further AMQP properties, for workers that decode the message themselves; otherwise nil
}

// Properties holds the AMQP properties that a Codec rarely needs.
type Properties struct {
	CorrelationID, ReplyTo, Expiration, AppID string
	Timestamp                                 time.Time
	Priority                                  uint8
	Persistent                                bool
	Exchange, RoutingKey                      string
}

// ErrOversize is the error of a Codec for a body that is too large once it is unpacked.
var ErrOversize = errors.New("the body is too large")

// ErrForeign is the error of a Codec for a message that another framework has published. It suggests
// that the pool has the wrong codec, not that the message is bad. If the pool has not yet decoded any
// message, it leaves the messages in the queue and stops with this error.
var ErrForeign = errors.New("the message is of another framework")

// Codec translates between the body format of a publisher and Message. It is
// safe for concurrent use.
type Codec interface {
	// Name is the word that selects the codec in magne.yaml.
	Name() string
	// Decode reads a message. It never panics, whatever the input, and returns
	// an error that says what is wrong and where; m.Queue, Attempt, Redelivered,
	// LastAttempt, Lost and Deadline are left to the runtime.
	Decode(r *Raw) (*Message, error)
	// Encode writes the message as a publisher of that format would.
	Encode(m *Message) (*Raw, error)
}
