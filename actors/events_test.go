package actors

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/eventmark"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

func orderPaid(headers map[string]any) *broker.Delivery {
	return &broker.Delivery{Exchange: "shop", RoutingKey: "order.paid", Body: []byte(`{"order":1}`), Properties: broker.Properties{Headers: headers}}
}

// receiveEvent returns d as a pool with events holds it, and the message for its task.
func receiveEvent(t testing.TB, d *broker.Delivery) (*broker.Delivery, *task.Message) {
	d = (&Events{Task: "on_order"}).mark(d)
	m, err := codec.JSON{}.Decode(job.Raw(d))
	if err != nil {
		t.Fatal(err)
	}
	return d, m
}

func TestOnlyOurJobsRemainJobs(t *testing.T) {
	for _, c := range []struct{ body, kind, id, want string }{
		{`{"task":"a","id":"1","args":[],"kwargs":{},"headers":{},"then":[]}`, "a", "1", "a"},
		{`{"task":"a","id":1}`, "a", "1", "a"},
		{`{"task":"edited","id":"1"}`, "a", "1", "edited"},
		{`{"task":"a","id":"edited"}`, "a", "1", "a"},
		{`{"task":"a","id":"1"}`, "", "1", "on_order"},
		{`{"task":"a","id":"1"}`, "a", "", "on_order"},
		{`{"task":"a","id":"1"}`, "created", "2", "on_order"},
		{`{"task":"a","id":"1","owner":2}`, "a", "1", "on_order"},
		{`{"task":"a"}`, "a", "1", "on_order"},
		{`["task"]`, "a", "1", "on_order"},
	} {
		for _, headers := range []map[string]any{nil, {eventmark.Header: map[string]any{"task": "copied"}}} {
			d := &broker.Delivery{Body: []byte(c.body), Properties: broker.Properties{Type: c.kind, MessageID: c.id, Headers: headers}}
			if _, m := receiveEvent(t, d); m.Name != c.want {
				t.Errorf("%+v with %v: got the task %s", c, headers, m.Name)
			}
		}
	}
}

func TestEachAttemptOfAnEventSeesThePublishersHeaders(t *testing.T) {
	d := orderPaid(map[string]any{
		job.HeaderAttempt: int32(9), job.HeaderError: "theirs", job.HeaderReplays: int64(3), job.HeaderReplayedAt: "then", "tenant": []byte("acme"),
		job.HeaderExpires: "2001-01-01T00:00:00Z", job.HeaderLost: int64(9), broker.HeaderSuspect: int64(1), broker.HeaderReturns: int64(9),
		"magne-id": "copied", "amqp-type": "copied", "list": []any{}, "at": time.Unix(5, 0),
	})
	d.MessageID, d.ReplyTo, d.Expiration, d.Timestamp = "1", "caller", "10", time.Unix(7, 0)
	want := map[string]string{
		"x-attempt": "9", "x-error": "theirs", "x-replays": "3", "x-replayed-at": "then", "tenant": "acme", "at": "5",
		"amqp-exchange": "shop", "amqp-routing-key": "order.paid", "amqp-message-id": "1", "amqp-reply-to": "caller", "amqp-timestamp": "7",
	}
	p := &pool{poolConfig: poolConfig{Pool: withQueue(Pool{})}}
	for i, exchange := range []string{"", delayqueue.DeliverExchange, ""} {
		held, m := receiveEvent(t, d)
		if diff := cmp.Diff(want, m.Headers); diff != "" {
			t.Errorf("attempt %d: %s", i+1, diff)
		}
		refused := refuse(&p.Retry, held, time.Now())
		if historyOf(held) != (history{attempt: i + 1}) || refused.isSet() || markOf(held) != 0 || returnsOf(held) != 0 {
			t.Errorf("attempt %d: the runtime uses the publisher's headers: %v", i+1, held.Headers)
		}
		retry := nextAttempt(held, p, &disposition{attempt: i + 1, err: errFlaky}, time.Now())
		if got := m.ID + retry.MessageID + retry.ReplyTo + retry.Expiration + retry.Exchange; got != "" {
			t.Errorf("got %+v, want no id, reply queue, expiration or exchange", retry)
		}
		d = &broker.Delivery{Exchange: exchange, RoutingKey: "work", Properties: retry.Properties, Body: retry.Body}
	}
}

func TestTheRouteOfAnEvent(t *testing.T) {
	marked := map[string]any{eventmark.Header: map[string]any{eventmark.RoutingKey: "first"}}
	moved := map[string]any{job.HeaderOrigin: []any{"shop", "first"}}
	for name, c := range map[string]struct {
		exchange, id string
		headers      map[string]any
		want         string
	}{
		"retry":                      {"", "", marked, "first"},
		"copied mark":                {"shop", "", marked, "order.paid"},
		"copied mark with an id":     {"", "1", marked, "order.paid"},
		"moved":                      {"", "", moved, "first"},
		"copied origin":              {"shop", "", moved, "order.paid"},
		"dead letter of an old pool": {"", "", map[string]any{job.HeaderFirstReason: reasonDecode}, ""},
		"delayed without a mark":     {delayqueue.DeliverExchange, "", nil, ""},
	} {
		d := orderPaid(c.headers)
		d.Exchange, d.MessageID = c.exchange, c.id
		if _, m := receiveEvent(t, d); m.Headers[eventmark.RoutingKey] != c.want || m.ID != "" {
			t.Errorf("%s: got %+v, want the routing key %q and no id", name, m, c.want)
		}
	}
}

func TestARetriedJobKeepsItsRoute(t *testing.T) {
	p := &pool{poolConfig: poolConfig{Pool: withQueue(Pool{})}}
	failed := &disposition{attempt: 1, err: errFlaky}
	for exchange, want := range map[string]job.Route{"shop": {Exchange: "shop", Key: "order.paid"}, "": {}} {
		d := orderPaid(nil)
		d.Exchange = exchange
		for range 2 {
			d = &broker.Delivery{RoutingKey: "work", Properties: nextAttempt(d, p, failed, time.Now()).Properties}
		}
		if got, _ := job.Origin(d.Headers); got != want {
			t.Errorf("exchange %q: got the origin %+v, want %+v", exchange, got, want)
		}
	}
}

func TestANewEventKeepsTheHeadersOfCommandsAndTheConsumer(t *testing.T) {
	d := orderPaid(map[string]any{job.HeaderReplays: int64(1), job.HeaderReplayedAt: "then", broker.HeaderDropped: "why", broker.HeaderReturns: int64(0)})
	d.Exchange = ""
	if diff := cmp.Diff(d.Headers, eventHeaders(d)); diff != "" {
		t.Error(diff)
	}
}

func TestEventsWithEqualBodiesDoNotShareTheirCrashes(t *testing.T) {
	p := &pool{poolConfig: poolConfig{Pool: withQueue(Pool{})}}
	keys := map[uint64]bool{}
	for _, c := range []struct {
		key, id string
		replays int64
	}{{"a", "", 0}, {"b", "", 0}, {"a", "1", 0}, {"a", "", 1}} {
		d := orderPaid(map[string]any{job.HeaderReplays: c.replays, job.HeaderReplayedAt: "then"})
		d.Exchange, d.RoutingKey, d.MessageID, d.Redelivered = "", c.key, c.id, true
		d, _ = receiveEvent(t, d)
		keys[p.crashKey(d)] = true
	}
	if len(keys) != 4 {
		t.Errorf("got %d keys, want 4", len(keys))
	}
}

func TestTypedEventsRunInThePublishersTrace(t *testing.T) {
	const traceID = "0af7651916cd43dd8448eb211c80319c"
	runs := make(chan string, 4)
	note := func(ctx context.Context, value any) error {
		runs <- fmt.Sprint(value, " ", trace.SpanContextFromContext(ctx).TraceID())
		return nil
	}
	for body, handler := range map[string]task.Handler{
		`{"Order":[9007199254740993],"more":1}`: task.IgnoreUnknownFields(task.Func(func(ctx context.Context, e struct{ Order []int64 }) error { return note(ctx, e.Order) })),
		`[9007199254740993]`:                    task.Func(func(ctx context.Context, e json.RawMessage) error { return note(ctx, string(e)) }),
	} {
		synctest.Test(t, func(t *testing.T) {
			mux := task.NewMux()
			mux.Handle("on_order", handler)
			r := start(t, Pool{Mux: mux, Events: Events{Task: "on_order"}}, func(o *Options) { o.TracerProvider = sdktrace.NewTracerProvider() })
			p := broker.Publication{Body: []byte(body)}
			p.MessageID, p.Headers = "constant", map[string]any{"traceparent": "00-" + traceID + "-b7ad6b7169203331-01"}
			for range cap(runs) {
				r.broker.Put("work", p)
			}
			r.until("each of the equal events has run", func() bool { return len(runs) == cap(runs) })
			if err := r.finish(); err != nil {
				t.Error(err)
			}
		})
		for len(runs) > 0 {
			if got, want := <-runs, "[9007199254740993] "+traceID; got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	}
}

func TestInvalidEventsAreRefused(t *testing.T) {
	for want, p := range map[string]Pool{
		"Events.Task is invalid": {Events: Events{Body: "text"}},
		"has no handler":         {Events: Events{Task: "a"}, Mux: task.NewMux()},
		"needs the codec json":   {Events: Events{Task: "a"}, Codec: codec.Celery{}},
		"Events.Body is unknown": {Events: Events{Task: "a", Body: "xml"}},
	} {
		if _, err := New(Options{Pools: []Pool{withQueue(p)}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func BenchmarkReceiveEvent(b *testing.B) {
	d := orderPaid(nil)
	d.MessageID, d.ContentType = "order-1", "application/json"
	b.ReportAllocs()
	for b.Loop() {
		receiveEvent(b, d)
	}
}
