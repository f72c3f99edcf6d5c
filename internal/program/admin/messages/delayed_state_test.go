package messages

import (
	"testing"
	"time"
)

func TestOnlyADueOrStoredJobMayHaveRunSinceItWasListed(t *testing.T) {
	now := time.Now()
	later := now.Add(time.Second)
	for name, c := range map[string]struct {
		message DelayedMessage
		want    bool
	}{
		"stored":           {DelayedMessage{In: InStore}, true},
		"due":              {DelayedMessage{Due: &now}, true},
		"not yet due":      {DelayedMessage{Due: &later}, false},
		"without due time": {DelayedMessage{}, false},
	} {
		if got := c.message.mayHaveRun(now); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
