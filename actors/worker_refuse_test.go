package actors

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// TestRefuse has a message for each thing that headers may ask for.
func TestRefuse(t *testing.T) {
	stamp := func(after time.Duration) string { return time.Now().Add(after).UTC().Format(time.RFC3339Nano) }
	type h = map[string]any
	for name, c := range map[string]struct {
		headers      func() h
		contentType  string
		runs         int
		reason, text string // of a dead letter
		expired      int64
	}{
		"nothing":            {headers: func() h { return h{"mine": "x"} }, runs: 1},
		"no needs":           {headers: func() h { return h{job.HeaderNeeds: " "} }, contentType: job.ContentType, runs: 1},
		"needs":              {headers: func() h { return h{job.HeaderNeeds: "then group"} }, contentType: job.ContentType, reason: "unsupported", text: `needs "group"`},
		"needs as json":      {headers: func() h { return h{job.HeaderNeeds: "group"} }, contentType: "application/json", reason: "unsupported", text: `needs "group"`},
		"needs a number":     {headers: func() h { return h{job.HeaderNeeds: int32(1)} }, reason: "decode", text: "x-magne-needs: want a string, got int32"},
		"in time":            {headers: func() h { return h{job.HeaderExpires: stamp(time.Minute)} }, runs: 1},
		"late":               {headers: func() h { return h{job.HeaderExpires: stamp(-time.Minute)} }, expired: 1},
		"late after a run":   {headers: func() h { return h{job.HeaderExpires: stamp(-time.Minute), job.HeaderError: "boom"} }, reason: "expired", text: "its last run: boom"},
		"late is no time":    {headers: func() h { return h{job.HeaderExpires: "tomorrow"} }, reason: "decode", text: `x-magne-expires: want a time such as 2006-01-02T15:04:05Z, got "tomorrow"`},
		"late, and has none": {headers: func() h { return h{job.HeaderExpires: ""} }, runs: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				runs := 0
				r := start(t, Pool{Retry: Retry{MaxSnoozes: 3}, Mux: handlers(map[string]task.HandlerFunc{"nap": func(context.Context, *task.Message) error {
					runs++
					return nil
				}})})
				m := broker.Publication{Body: []byte(`{"task":"nap","id":"1"}`)}
				m.Headers, m.ContentType = c.headers(), c.contentType
				r.broker.Put("work", m)
				wait(time.Hour)
				stats := r.system.Stats()[0]
				if err := r.finish(); err != nil {
					t.Error(err)
				}
				dead := r.broker.Ready("dead")
				if runs != c.runs || stats.Expired != c.expired || stats.Acked != int64(c.runs) || (len(dead) == 1) != (c.reason != "") || len(r.broker.Ready("work")) > 0 {
					t.Fatalf("%d runs, stats %+v, dead letters %v", runs, stats, dead)
				}
				for _, d := range dead {
					if d.Headers[job.HeaderReason] != c.reason || !strings.Contains(fmt.Sprint(d.Headers[job.HeaderError]), c.text) || d.ContentType != c.contentType {
						t.Errorf("got %s with %v", d.ContentType, d.Headers)
					}
				}
			})
		})
	}
}

// TestRetryThatIsLate: a task that was begun in time and fails until it is too late is a dead
// letter that says why it failed.
func TestRetryThatIsLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Retry: Retry{MaxAttempts: 100}, Mux: handlers(map[string]task.HandlerFunc{"nap": func(_ context.Context, m *task.Message) error {
			if m.Expires.IsZero() {
				t.Error("the handler does not see when its message expires")
			}
			return errors.New("greylisted")
		}})})
		m := broker.Publication{Body: []byte(`{"task":"nap","id":"1"}`)}
		m.Headers = map[string]any{job.HeaderExpires: time.Now().Add(time.Minute).Format(time.RFC3339)}
		r.broker.Put("work", m)
		wait(time.Hour)
		if err := r.finish(); err != nil {
			t.Error(err)
		}
		if dead := r.broker.Ready("dead"); len(dead) != 1 || dead[0].Headers[job.HeaderReason] != "expired" || !strings.HasSuffix(fmt.Sprint(dead[0].Headers[job.HeaderError]), "greylisted") {
			t.Errorf(`got %v, want one dead letter with the reason expired and an error that ends in "greylisted"`, dead)
		}
	})
}

// TestExpiryThatTheCodecReads: it holds also for a message that has waited for its time.
func TestExpiryThatTheCodecReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ran []string
		r := start(t, Pool{Codec: codec.Celery{}, Mux: handlers(map[string]task.HandlerFunc{"nap": func(_ context.Context, m *task.Message) error {
			ran = append(ran, m.ID)
			return nil
		}})})
		in := func(d time.Duration) string { return time.Now().Add(d).Format(time.RFC3339) }
		for id, expires := range map[string]time.Duration{"late": time.Second, "in time": time.Hour} {
			m := broker.Publication{Body: []byte(`[[], {}, {}]`)}
			m.Headers = map[string]any{"task": "nap", "id": id, "eta": in(2 * time.Second), "expires": in(expires)}
			r.broker.Put("work", m)
		}
		wait(time.Minute)
		if err := r.finish(); err != nil || fmt.Sprint(ran) != "[in time]" || len(r.broker.Ready("dead")) > 0 {
			t.Errorf("got the runs %q and the dead letters %v, %v; want one run, of the one in time", ran, r.broker.Ready("dead"), err)
		}
	})
}
