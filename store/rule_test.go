package store

import (
	"testing"
	"time"
)

func TestAReplayedJobIsDueWhenItsRecordIsWritten(t *testing.T) {
	const readAt = 1000
	for _, c := range []struct {
		updated, until int64
		want           action
	}{
		{readAt - 1, readAt - 1, useRecord},
		{readAt + 1, readAt + 1, useRecord},    // the replay was written during the read
		{readAt - 1, readAt + 1, awaitAttempt}, // an operator has rescheduled the job
	} {
		r := &row{
			Record: Record{ID: "a", Queue: "q", Task: "t", State: Waiting, Updated: time.UnixMilli(c.updated)},
			key:    "a", version: 2, claim: noClaim, digest: 7, until: c.until, now: readAt,
		}
		j := &Job{ID: "a", Queue: "q", Task: "t", Attempt: 1, Digest: 7, Replayed: time.UnixMilli(readAt - 1)}
		if got := (copies{r}).judge(j).action; got != c.want {
			t.Errorf("%+v: got the action %d", c, got)
		}
	}
}
