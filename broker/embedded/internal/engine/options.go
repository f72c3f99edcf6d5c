package engine

import (
	"log/slog"
	"math"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
	"github.com/magne-actors/magne-actors/internal/filesys"
)

// Defaults of Options and Limits.
const (
	DefaultBodyMemory      = 64 << 20
	DefaultTransientBytes  = 512 << 20
	DefaultQueues          = 100_000
	DefaultConsumerTimeout = 30 * time.Minute
)

// Options configures an engine. With the zero value, the engine keeps everything in memory.
type Options struct {
	// Dir is the directory for durable queues and persistent messages. If it is "", everything is
	// kept in memory and lost at Close.
	Dir string

	// Fsync is the longest time that a confirmed message may remain unsynced. With 0, messages are
	// confirmed only after an fsync.
	Fsync time.Duration

	// BodyMemory is how many bytes of memory are used to cache the bodies of messages that are also
	// on disk. 0 means DefaultBodyMemory, and a negative value turns the cache off.
	BodyMemory int64

	Limits Limits

	// ConsumerTimeout is how long a delivery may remain unacked before Channel.Overdue reports it. 0
	// means DefaultConsumerTimeout, and a negative value means no limit.
	ConsumerTimeout time.Duration

	// OnBlocked is called with a reason when publishers must be blocked, and with "" when they may
	// continue. It must not block or call the engine.
	OnBlocked func(reason string)

	// OnFailure is called once if the store fails permanently. It must not block or call the engine.
	OnFailure func(err error)

	// These are for tests; see store.Options.
	SegmentBytes, ReserveBytes, JournalBytes int64
	Fault                                    func(op store.Op, file string) error
	FS                                       filesys.FS

	Logger *slog.Logger // nil disables logging
}

// Limits bounds the resources that clients can use. 0 selects the default, and a negative value means
// no limit.
type Limits struct {
	Queues int // maximum number of queues; the default is DefaultQueues

	// TransientBytes limits the total size of the messages that are only in memory. Above it,
	// OnBlocked is called. The default is DefaultTransientBytes.
	TransientBytes int64
}

func (o *Options) defaults() {
	if o.BodyMemory == 0 {
		o.BodyMemory = DefaultBodyMemory
	}
	if o.ConsumerTimeout == 0 {
		o.ConsumerTimeout = DefaultConsumerTimeout
	}
	if o.Limits.Queues == 0 {
		o.Limits.Queues = DefaultQueues
	}
	if o.Limits.TransientBytes == 0 {
		o.Limits.TransientBytes = DefaultTransientBytes
	}
	if o.Limits.TransientBytes < 0 {
		o.Limits.TransientBytes = math.MaxInt64
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}
