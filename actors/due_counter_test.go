package actors

import (
	"fmt"
	"testing"
	"time"
)

func TestMessagesAreCountedByWhenTheyAreDue(t *testing.T) {
	var c dueCounter
	now := time.Unix(0, 0)
	c.Add(now, 10*time.Second)
	c.Add(now, time.Hour)
	got := fmt.Sprint(c.Read(now).Count, c.Read(now.Add(time.Minute)).Count, c.Read(now.Add(2*time.Hour)).Count)
	if got != "2 1 0" {
		t.Errorf("now, after a minute and after two hours: got %s, want 2 1 0", got)
	}
}

func TestAMessageCountsUntilItIsDue(t *testing.T) {
	now := time.Unix(1_000_003, 7)
	for _, wait := range []time.Duration{50 * time.Millisecond, time.Second, 63 * time.Second, 64 * time.Second, 17 * time.Minute, 30 * 24 * time.Hour} {
		var c dueCounter
		c.Add(now, wait)
		due := now.Add(wait)
		if got := c.Read(due.Add(-wait/32 - time.Millisecond)); got.Count != 1 || got.First.After(due) || got.First != got.Last {
			t.Errorf("%v: got %+v shortly before it is due", wait, got)
		}
		if got := c.Read(due); got != (notYetDue{}) {
			t.Errorf("%v: got %+v when it is due", wait, got)
		}
	}
}

func TestADueCounterDoesNotGrowWithTheMessages(t *testing.T) {
	var c dueCounter
	now := time.Unix(0, 0)
	for i := range 100_000 {
		c.Add(now.Add(time.Duration(i)*time.Second), 48*time.Hour)
	}
	if got := c.Read(now.Add(100_000 * time.Second)); got.Count != 100_000 || len(c.buckets) > 100 {
		t.Errorf("got %d messages in %d buckets", got.Count, len(c.buckets))
	}
}
