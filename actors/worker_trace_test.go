package actors

import (
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/job"
)

func TestStartsNewTrace(t *testing.T) {
	sent := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		sent    time.Time
		headers map[string]any
		want    bool
	}{
		"not delayed":         {sent, nil, false},
		"due after an hour":   {sent, map[string]any{delayqueue.HeaderETA: "2026-01-01T13:00:00.000Z"}, false},
		"due after 2 hours":   {sent, map[string]any{delayqueue.HeaderETA: "2026-01-01T14:00:00.000Z"}, true},
		"without a timestamp": {time.Time{}, map[string]any{delayqueue.HeaderETA: "2026-01-01T14:00:00.000Z"}, false},
		"replayed":            {sent, map[string]any{job.HeaderReplays: int64(1)}, true},
	} {
		d := new(broker.Delivery)
		d.Timestamp, d.Headers = c.sent, c.headers
		if got := startsNewTrace(d); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
