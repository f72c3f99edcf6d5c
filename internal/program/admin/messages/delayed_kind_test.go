package messages

import (
	"maps"
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/dlq"
)

func TestDelayKind(t *testing.T) {
	type headers = map[string]any
	for name, c := range map[string]struct {
		headers headers
		body    string
		kind    DelayKind
		attempt int
	}{
		"sent for later":            {kind: KindLater, attempt: 1},
		"a Celery countdown":        {headers: headers{"task": "add", "retries": int8(0), "x-attempt": int64(1), "x-magne-copies": int64(1)}, kind: KindLater, attempt: 1},
		"a retry":                   {headers: headers{"x-attempt": int64(3), "x-error": "down", "x-magne-copies": int64(2)}, kind: KindRetry, attempt: 3},
		"a snooze":                  {headers: headers{"x-attempt": int64(1), "x-error": "not yet", "x-magne-copies": int64(1)}, kind: KindRetry, attempt: 1},
		"a retry by Celery":         {headers: headers{"task": "add", "retries": int32(2), "x-attempt": int64(1)}, kind: KindRetry, attempt: 3},
		"a retry by Dramatiq":       {body: `{"actor_name":"add","options":{"retries":1}}`, kind: KindRetry, attempt: 2},
		"somebody else's retries":   {headers: headers{"retries": int32(2)}, body: `{"options":{"retries":1}}`, kind: KindLater, attempt: 1},
		"deferred":                  {headers: headers{"x-magne-copies": int64(1), "x-magne-deferred": int64(1)}, kind: KindDeferred, attempt: 1},
		"a retry that was deferred": {headers: headers{"x-attempt": int64(2), "x-error": "down", "x-magne-copies": int64(2), "x-magne-deferred": int64(2)}, kind: KindDeferred, attempt: 2},
		"deferred, then retried with the header left in place": {
			headers: headers{"x-attempt": int64(2), "x-error": "down", "x-magne-copies": int64(2), "x-magne-deferred": int64(1)}, kind: KindRetry, attempt: 2,
		},
	} {
		d := &broker.Delivery{}
		d.Headers, d.Body = headers{delayqueue.HeaderETA: "2026-12-18T14:32:47.000Z"}, []byte(c.body)
		maps.Copy(d.Headers, c.headers)
		if kind, attempt := delayKind(d, new(dlq.Read(d))); kind != c.kind || attempt != c.attempt {
			t.Errorf("%s: got %s for attempt %d, want %s for attempt %d", name, kind, attempt, c.kind, c.attempt)
		}
	}
}
