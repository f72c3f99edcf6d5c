package job

import (
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

func TestALateJobFromTheOutboxKeepsItsTime(t *testing.T) {
	published := time.Unix(1000, 0)
	for late, want := range map[time.Duration]int64{time.Millisecond: 1000_000, time.Minute: 940_000} {
		p := &broker.Publication{Properties: broker.Properties{Timestamp: published}}
		NoteWritten(p, published.Add(-late))
		if got := Describe(&broker.Delivery{Properties: p.Properties}, nil, "work", 1).Timestamp; got != want {
			t.Errorf("%v late: got the time %d, want %d", late, got, want)
		}
	}
}

// A dead letter that counted as a duplicate would be acked without running.
func TestARepublishedDeadLetterIsNoDuplicate(t *testing.T) {
	for name, headers := range map[string]map[string]any{
		"with an empty header": {HeaderRepeats: "", HeaderReplayedAt: "2026-12-01T00:00:00Z"},
		"by another client":    {HeaderRepeats: "", HeaderError: "no", HeaderReason: "max_attempts"},
	} {
		if m := Describe(&broker.Delivery{Properties: broker.Properties{Headers: headers}}, nil, "work", 1); m.Repeats || m.Retry {
			t.Errorf("%s: got %+v, want neither a repeated send nor a retry", name, m.Origin)
		}
	}
}

func TestReplayClockAppliesOnlyToItsOwnReplay(t *testing.T) {
	for replayed, want := range map[string]int64{"2026-01-01T00:00:00Z": -5000, "2026-01-02T00:00:00Z": 0} {
		var d broker.Delivery
		d.Headers = map[string]any{HeaderReplayedAt: replayed, HeaderReplayClock: "2026-01-01T00:00:00Z -5000"}
		if got := Describe(&d, nil, "work", 1).ReplayOffset; got != want {
			t.Errorf("%s: got %d, want %d", replayed, got, want)
		}
	}
}
