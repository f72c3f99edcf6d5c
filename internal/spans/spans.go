package spans

import (
	"context"
	"errors"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/version"
	"github.com/magne-actors/magne-actors/task"
)

// Tracer creates spans. Tracing is off if it is nil.
type Tracer struct {
	tracer trace.Tracer
	w3c    propagation.TextMapPropagator
	fields []string // the result of w3c.Fields, which builds a map on each call
}

// New returns a Tracer, or nil if provider is nil.
func New(provider trace.TracerProvider) *Tracer {
	if provider == nil {
		return nil
	}
	return &Tracer{provider.Tracer("magne-actors", trace.WithInstrumentationVersion(version.Number)), w3c(), w3c().Fields()}
}

func w3c() propagation.TextMapPropagator {
	return propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{})
}

// Headers returns the trace context of ctx as message headers. The map is empty if ctx has none.
func Headers(ctx context.Context) map[string]string {
	headers := propagation.MapCarrier{}
	w3c().Inject(ctx, headers)
	return headers
}

// Send starts the span for publishing a job, and adds its context to the headers of p. The caller must
// call end with the result. If t is nil, Send does nothing.
func (t *Tracer) Send(ctx context.Context, queue, name string, p *broker.Publication) (end func(error)) {
	if t == nil {
		return func(error) {}
	}
	headers, end := t.send(ctx, queue, p.MessageID, name)
	for header, value := range headers {
		if p.Headers == nil {
			p.Headers = map[string]any{}
		}
		p.Headers[header] = value
	}
	return end
}

// Insert starts the span for inserting a job into an outbox, and returns the job's trace headers. An
// outbox has no options, so the span comes from the provider of the span in ctx, if there is one. The
// caller must call end with the result.
func Insert(ctx context.Context, queue string, m *task.Message) (headers map[string]string, end func(error)) {
	return New(trace.SpanFromContext(ctx).TracerProvider()).send(ctx, queue, m.ID, m.Name)
}

func (t *Tracer) send(ctx context.Context, queue, id, name string) (headers map[string]string, end func(error)) {
	ctx, span := t.tracer.Start(ctx, "send "+queue, trace.WithSpanKind(trace.SpanKindProducer),
		trace.WithAttributes(attributes("send", queue, queue, id, name)...))
	return Headers(ctx), func(err error) {
		switch {
		case errors.Is(err, broker.ErrUnknown):
			Fail(span, "unconfirmed", err.Error())
		case err != nil:
			Fail(span, "not_sent", err.Error())
		}
		span.End()
	}
}

var consumer = trace.WithSpanKind(trace.SpanKindConsumer)

// Process starts the span for one attempt of m, and returns a context that holds it. It replaces the
// trace context in m.Headers with the new span's, so that the worker's own spans and the jobs that the
// task sends become its children. If detached is set, the span starts a new trace, and only a link
// points to the sender.
//
// It sizes its slices in advance and replaces the span in ctx only if there is one. Together with
// Tracer.fields, that saves 10 of the 50 allocations of a traced job.
func (t *Tracer) Process(ctx context.Context, m *task.Message, d *broker.Delivery, detached bool) (context.Context, trace.Span) {
	headers := propagation.MapCarrier(m.Headers)
	if headers == nil {
		headers = propagation.MapCarrier{}
	}
	for _, name := range t.fields { // not every codec copies the AMQP headers
		if value, ok := d.Headers[name].(string); ok && headers[name] == "" {
			headers[name] = value
		}
	}
	// The context of the program that started the pool may have a span, which is not the job's parent.
	if trace.SpanContextFromContext(ctx).IsValid() {
		ctx = trace.ContextWithSpanContext(ctx, trace.SpanContext{})
	}
	ctx = t.w3c.Extract(ctx, headers)
	all := attributes("process", m.Queue, d.RoutingKey, m.ID, m.Name)
	options := append(make([]trace.SpanStartOption, 0, 4), consumer, trace.WithAttributes(append(all, attribute.Int("magne.attempt", m.Attempt))...))
	if sender := trace.SpanContextFromContext(ctx); sender.IsValid() {
		options = append(options, trace.WithLinks(trace.Link{SpanContext: sender}))
	}
	if detached {
		options = append(options, trace.WithNewRoot())
	}
	ctx, span := t.tracer.Start(ctx, "process "+m.Queue, options...)
	delete(headers, "tracestate")
	propagation.TraceContext{}.Inject(ctx, headers)
	m.Headers = headers
	return ctx, span
}

// Step starts the span for the function of a durable step, as a child of the span in ctx. The caller must
// pass it to EndStep. If t is nil, both do nothing.
func (t *Tracer) Step(ctx context.Context, name string) trace.Span {
	if t == nil {
		return nil
	}
	_, span := t.tracer.Start(ctx, "step "+name, trace.WithAttributes(attribute.String("magne.step", name))) //nolint:spancheck // EndStep ends it
	return span                                                                                              //nolint:spancheck // likewise
}

// EndStep ends the span of a step. failure is the kind of its error, or "".
func (t *Tracer) EndStep(span trace.Span, failure string) {
	if t == nil {
		return
	}
	if failure != "" {
		Fail(span, failure, failure)
	}
	span.End()
}

// Fail marks a span as failed.
func Fail(span trace.Span, kind, text string) {
	span.SetAttributes(attribute.String("error.type", valid(kind)))
	span.SetStatus(codes.Error, valid(text))
}

// attributes follow OpenTelemetry's semantic conventions for messaging. A job's arguments are never
// recorded.
func attributes(operation, queue, routingKey, id, name string) []attribute.KeyValue {
	return append(make([]attribute.KeyValue, 0, 8), // with room for the attempt
		attribute.String("messaging.system", "rabbitmq"),
		attribute.String("messaging.operation.name", operation),
		attribute.String("messaging.operation.type", operation),
		attribute.String("messaging.destination.name", queue),
		attribute.String("messaging.rabbitmq.destination.routing_key", valid(routingKey)),
		attribute.String("messaging.message.id", valid(id)),
		attribute.String("magne.task", valid(name)),
	)
}

// valid replaces invalid UTF-8, because one such string makes the exporter drop its whole batch.
func valid(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }
