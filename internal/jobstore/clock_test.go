package jobstore

import (
	"testing"
	"time"
)

const twoMinutes = 120_000

func TestClockOffsetChangesOnlyAsFarAsAnAnswerProves(t *testing.T) {
	for _, c := range []struct {
		name                                   string
		previous, actual, request, reply, want int64 // request and reply are the times in transit
	}{
		{"equal clocks and a slow request", 0, 0, 9000, 1, 0},
		{"equal clocks and a slow reply", 0, 0, 1, 9000, 0},
		{"a tolerated difference", 0, -1000, 0, 0, 0},
		{"ahead", 0, 5000, 1, 2, 4998},
		{"behind", 0, -5000, 1, 2, -4999},
		{"ahead and slow", 4998, 5000, 1, 9000, 4998},
		{"behind and slow", -4999, -5000, 9000, 1, -4999},
		{"a corrected clock", twoMinutes, 0, 1, 2, 0},
	} {
		read := judgedAt + c.request
		if got := nextOffset(c.previous, judgedAt, read+c.actual, read+c.reply); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

func TestRuleWithClocksThatDiffer(t *testing.T) {
	// The arguments say how far the database's clock is ahead of the sender's and of the instance's.
	sent := func(at, sender, instance int64) *Job {
		j := message()
		j.origin.Timestamp = at - sender
		j.setClockOffset(instance)
		return j
	}
	replayed := func(at, sender, instance int64) *Job {
		j := message()
		j.Replayed = time.UnixMilli(at - sender)
		j.origin.ReplayOffset = sender
		j.setClockOffset(instance)
		return j
	}
	failed := copies{recordIn(Failed, ofTheReplacement)}
	cancelled := copies{recordIn(Cancelled, cancelledAt(afterwards))}
	const ahead, behind = twoMinutes, -twoMinutes
	checkRule(t, []ruleCase{
		{"database ahead: sent after a revision", failed, sent(replacedAt+4000, ahead, ahead), useRecord},
		{"database ahead: sent just after a revision", failed, sent(replacedAt+500, ahead, ahead), endReused},
		{"database ahead: sent before a revision", failed, sent(replacedAt-4000, ahead, ahead), endReplaced},
		{"database ahead: replayed after a revision", failed, replayed(replacedAt+50, ahead, ahead), endReused},
		{"database ahead: replayed after a cancellation", cancelled, replayed(afterwards+50, ahead, ahead), useRecord},
		{"database ahead: replayed before a cancellation", cancelled, replayed(afterwards-50, ahead, ahead), endCancelled},
		{"database behind: replayed after a cancellation", cancelled, replayed(afterwards+50, behind, behind), useRecord},
		{"database behind: replayed before a cancellation", cancelled, replayed(afterwards-50, behind, behind), endCancelled},
		{"instance ahead: sent after a revision", failed, sent(replacedAt+4000, 0, behind), useRecord},
		{"instance ahead: replayed after a cancellation", cancelled, replayed(afterwards+50, 0, behind), useRecord},
		{"instance behind: replayed before a cancellation", cancelled, replayed(afterwards-50, 0, ahead), endCancelled},
	})
}
