package actors

import (
	"cmp"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/spans"
	"github.com/magne-actors/magne-actors/task"
)

// longestTrace is how long after its send a job still belongs to the sender's trace. Tracing backends
// do not join spans that arrive much later.
const longestTrace = time.Hour

// startSpan starts the span of an attempt and adds it to the task's context, if tracing is on.
func (p *pool) startSpan(x *run, m *task.Message) {
	if p.tracer == nil {
		return
	}
	var span trace.Span
	x.context.base, span = p.tracer.Process(x.context.base, m, x.message, startsNewTrace(x.message)) //nolint:fatcontext // once for each attempt
	if since := waitingSince(x.message); !since.IsZero() {
		span.SetAttributes(attribute.Int64("magne.wait_ms", max(0, time.Since(since).Milliseconds())))
	}
}

// startsNewTrace reports whether a message is a replayed dead letter, or was due long after it was sent.
func startsNewTrace(d *broker.Delivery) bool {
	if d.Headers[job.HeaderReplays] != nil {
		return true
	}
	due := headerTime(d, delayqueue.HeaderETA)
	return !d.Timestamp.IsZero() && due.Sub(d.Timestamp) > longestTrace
}

// endSpan ends the span of an attempt. The span of a task that never started is dropped, because the
// worker that takes the task over starts another.
func (p *pool) endSpan(x *run, v *disposition) {
	if p.tracer == nil || x.task.Load() == nil || v.action == reassignIt {
		return
	}
	span := trace.SpanFromContext(x.context.base)
	outcome := spanOutcome(v)
	span.SetAttributes(attribute.String("magne.outcome", outcome))
	if v.suspension != nil {
		first := v.suspension.Waits[0]
		span.SetAttributes(attribute.String("magne.waits_for", string(first.Kind)+" "+first.Name))
	}
	failed := outcome == "retry" || outcome == "dead_letter"
	if v.err != nil && failed {
		spans.Fail(span, cmp.Or(v.kind, v.reason, "error"), errorText(v.err))
	}
	span.End()
}

func spanOutcome(v *disposition) string {
	switch {
	case v.reason == reasonSuspended:
		return reasonSuspended
	case v.action == ackIt:
		return "done"
	case v.action == deadLetterIt:
		return "dead_letter"
	case v.action == retryIt && v.snoozes > 0:
		return "snoozed"
	case v.action == retryIt:
		return "retry"
	}
	return "requeued"
}
