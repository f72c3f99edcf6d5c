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
	// Attempt counts from 1, without the runs that ended by Retry. Redelivered says that the broker has handed the
	// message out before, so that this attempt may have been made already.
	Attempt     int
	Redelivered bool
	// Lost is how many worker processes have died under the task. Above 0 it is a
	// suspect; see docs/workers.md.
	Lost     int
	Deadline time.Time // zero when the pool has no timeout

	// NotBefore is when the task may begin, if its publisher has said so in the message.
	NotBefore time.Time
	// Expires is when it is too late to begin the task: it is dropped then. Zero: never.
	Expires time.Time
	// Priority has it begin before those with a lower one, in a queue that has priorities.
	Priority uint8
	// Then are the later steps of a chain: the first of them is sent when this task has succeeded.
	Then []Job
	// Published is the message as it came, from codecs of frameworks whose own code reads it
	// in the worker; Args and Kwargs are nil then.
	Published *Raw
}

// Handler runs a task. It returns nil when the task is done, an error made by
// Retry or Discard to say what shall happen next, and any other error for a
// failed attempt. ctx is cancelled at the task's deadline and when the runtime
// is told to stop at once; a handler that ignores it cannot be killed.
type Handler interface {
	Handle(ctx context.Context, m *Message) error
}

// HandlerFunc is a function as a Handler.
type HandlerFunc func(ctx context.Context, m *Message) error

// Handle calls f.
func (f HandlerFunc) Handle(ctx context.Context, m *Message) error { return f(ctx, m) }

// Middleware wraps a handler; the first one given to Mux.Use is the outermost.
type Middleware func(Handler) Handler

// Raw is a message as it travels: what a Codec reads and writes.
type Raw struct {
	MessageID   string
	Type        string
	ContentType string
	Headers     map[string]any // AMQP field table
	Body        []byte

	// For Decode: how the body is packed, and how many bytes it may have once it is
	// unpacked; 0 is 1 MiB.
	ContentEncoding string
	MaxBody         int

	Properties *Properties // what else it has, for worker processes that read it themselves; else nil
}

// Properties are those of a message that a Codec seldom needs.
type Properties struct {
	CorrelationID, ReplyTo, Expiration, AppID string
	Timestamp                                 time.Time
	Priority                                  uint8
	Persistent                                bool
	Exchange, RoutingKey                      string
}

// ErrOversize is the error of a Codec for a body that is too large once it is unpacked.
var ErrOversize = errors.New("the body is too large")

// ErrForeign is the error of a Codec for a message that another framework has published: not
// the message is wrong but the codec. A pool that has read none of its messages yet leaves them
// in the queue and ends by it.
var ErrForeign = errors.New("the message is of another framework")

// Codec translates between the body format of a publisher and Message. It is
// safe for concurrent use.
type Codec interface {
	// Name is the word that selects the codec in magne.yaml.
	Name() string
	// Decode reads a message. It never panics, whatever the input, and returns
	// an error that says what is wrong and where; m.Queue, Attempt, Redelivered,
	// Lost and Deadline are left to the runtime.
	Decode(r *Raw) (*Message, error)
	// Encode writes the message as a publisher of that format would.
	Encode(m *Message) (*Raw, error)
}
