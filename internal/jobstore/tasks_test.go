package jobstore

import (
	"testing"
	"time"
)

func TestAnUndoDoesNotMoveTheTimeOfAFailure(t *testing.T) {
	started := time.Unix(1000, 0)
	attempts := []FailedAttempt{{Started: started, Seconds: 2, Kind: "error"}}
	for name, c := range map[string]struct {
		updated, want time.Duration
		failure       Failure
	}{
		"a retry":              {2100 * time.Millisecond, 2100 * time.Millisecond, Failure{Kind: "error"}},
		"a restored retry":     {time.Hour, 2 * time.Second, Failure{Kind: "error"}},
		"a later dead letter":  {time.Hour, time.Hour, Failure{Kind: "error", Reason: "expired"}},
		"an uncounted failure": {time.Hour, time.Hour, Failure{Kind: "UnknownTask"}},
	} {
		if got := failedAt(started.Add(c.updated), c.failure, attempts).Sub(started); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestAReplayedJobIsNoDeadLetter(t *testing.T) {
	errorOf := func(state State, reason string) *Failure {
		return summary("a", []*row{{Record: Record{ID: "a", State: state, Error: &Failure{Message: "no", Reason: reason}}}}).Error
	}
	if got := errorOf(Running, "cancelled"); got != nil {
		t.Errorf("got %v for a running job that had been cancelled", got)
	}
	if got := errorOf(Running, "discarded"); *got != (Failure{Message: "no"}) {
		t.Errorf("got %v for a running job that had failed", got)
	}
	if got := errorOf(Failed, "discarded"); got.Reason != "discarded" {
		t.Errorf("got %v for a dead letter", got)
	}
}

func TestAReplayedJobStartsWithoutProgress(t *testing.T) {
	j := Job{ID: "a", reference: reference("a", 1)}
	for state, want := range map[State]bool{Waiting: true, Failed: false, Cancelled: false} {
		old := &row{Record: Record{State: state, Progress: &Progress{Percent: 70}}, key: "a", digest: 1}
		c := &Claim{job: j}
		c.inherit(old)
		if got := c.progress.Load() != nil; got != want {
			t.Errorf("after the state %s: got the earlier progress: %t, want %t", state, got, want)
		}
	}
}
