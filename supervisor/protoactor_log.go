package supervisor

import (
	"context"
	"log/slog"

	"github.com/asynkron/protoactor-go/actor"
)

// minLevelHandler is a slog.Handler that drops records below a level.
type minLevelHandler struct {
	level slog.Level
	slog.Handler
}

func (h minLevelHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= h.level && h.Handler.Enabled(ctx, l)
}

func (h minLevelHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return minLevelHandler{h.level, h.Handler.WithAttrs(attrs)}
}

func (h minLevelHandler) WithGroup(name string) slog.Handler {
	return minLevelHandler{h.level, h.Handler.WithGroup(name)}
}

// muteDeadLetters replaces protoactor's handling of messages to stopped actors, which protoactor
// calls dead letters. They are normal under supervision: for example a late timer, or a result that
// is no longer awaited. Protoactor logs them, and throttles that log with a goroutine that lives for
// a second and would outlast Close. The replacement does not log, but still replies to senders and
// watchers as protoactor does.
func muteDeadLetters(as *actor.ActorSystem) {
	as.EventStream = newOf(as.EventStream) // replace the stream, because its subscribers cannot be removed
	as.EventStream.Subscribe(func(event any) {
		letter, ok := event.(*actor.DeadLetterEvent)
		if !ok {
			return
		}
		if letter.Sender != nil {
			as.Root.Send(letter.Sender, &actor.DeadLetterResponse{Target: letter.PID})
		}
		if watch, ok := letter.Message.(*actor.Watch); ok {
			sendSystem(as, watch.Watcher, &actor.Terminated{Who: letter.PID, Why: actor.TerminatedReason_NotFound})
		}
	})
}

// newOf returns a pointer to a new zero T. It avoids importing the package that defines T.
func newOf[T any](*T) *T { return new(T) }
