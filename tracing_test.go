package magne_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/baggage"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/task"
)

// traced runs the jobs with tracing, calls request inside a span, and returns one sorted line for each
// span that has ended after 30 s.
func traced(t *testing.T, request func(context.Context, *magne.Runtime) error, roles ...magne.Role) (lines []string) {
	t.Helper()
	recorder := tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder))
	ctx, span := provider.Tracer("test").Start(t.Context(), "request")
	m, err := magne.Start(ctx, magne.Options{InMemory: true, TracerProvider: provider, Logger: quiet(t)}, roles...)
	if err != nil {
		t.Fatal(err)
	}
	err = request(ctx, m)
	span.End()
	<-time.After(30 * time.Second)
	if err := errors.Join(err, m.Stop(t.Context())); err != nil {
		t.Fatal(err)
	}
	names := map[trace.SpanID]string{{}: "none"}
	for _, s := range recorder.Ended() {
		attributes := attribute.NewSet(s.Attributes()...)
		name := s.Name()
		for _, key := range []attribute.Key{"magne.attempt", "magne.outcome", "error.type"} {
			if value, ok := attributes.Value(key); ok {
				name += " " + value.String()
			}
		}
		names[s.SpanContext().SpanID()] = name
	}
	for _, s := range recorder.Ended() {
		lines = append(lines, fmt.Sprintf("%s <- %s, %d links", names[s.SpanContext().SpanID()], names[s.Parent().SpanID()], len(s.Links())))
	}
	slices.Sort(lines)
	return lines
}

func TestOneTraceThroughRetriesChainsAndChildren(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		price, charge, mail := magne.Func[int, int]{Name: "price"}, magne.Job[int]{Name: "charge"}, magne.Job[int]{Name: "mail"}
		var runs int
		got := traced(t, func(ctx context.Context, m *magne.Runtime) error {
			tenant, _ := baggage.Parse("tenant=7")
			_, err := magne.Pipe(price.With(1), charge).Send(baggage.ContextWithBaggage(ctx, tenant), m)
			return err
		}, price.Do(func(context.Context, int) (int, error) {
			runs++
			switch runs {
			case 1:
				return 0, task.Retry(errors.New("busy"), time.Second)
			case 2:
				panic("broken")
			}
			return 5, nil
		}), charge.Do(func(ctx context.Context, n int) error {
			_, err := mail.Send(ctx, magne.OnSuccess{}, n)
			return err
		}), mail.Do(func(ctx context.Context, _ int) error {
			span := trace.SpanFromContext(ctx)
			if got, want := task.Current(ctx).TraceID(), span.SpanContext().TraceID().String(); got != want {
				t.Errorf("got the trace id %q, want %q", got, want)
			}
			_, own := span.TracerProvider().Tracer("test").Start(ctx, "smtp for "+baggage.FromContext(ctx).Member("tenant").Value())
			own.End()
			return task.Discard(errors.New("no address"))
		}))
		if diff := cmp.Diff([]string{
			"process charge 1 done <- process price 2 done, 1 links",
			"process mail 1 dead_letter error <- process charge 1 done, 1 links",
			"process price 1 retry panic <- send price, 1 links",
			"process price 1 snoozed <- send price, 1 links",
			"process price 2 done <- send price, 1 links",
			"request <- none, 0 links",
			"send price <- request, 0 links",
			"smtp for 7 <- process mail 1 dead_letter error, 0 links",
		}, got); diff != "" {
			t.Error(diff)
		}
	})
}

func TestAMalformedTraceparentStartsANewTrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		odd := magne.Job[int]{Name: "odd"}
		got := traced(t, func(ctx context.Context, m *magne.Runtime) error {
			_, err := odd.Send(ctx, m, 1, magne.Header("traceparent", "00-nonsense"))
			return err
		}, odd.Do(ignore))
		if want := "process odd 1 done <- none, 0 links"; !slices.Contains(got, want) {
			t.Errorf("got %q, want %q among them", got, want)
		}
	})
}
