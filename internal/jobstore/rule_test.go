package jobstore

import (
	"testing"
	"time"
)

// The times of these tests, in Unix milliseconds and in ascending order.
const (
	longAgo    = 1_000_000
	replacedAt = 2_000_000 // also the revision of the replacement
	afterwards = 3_000_000
	judgedAt   = 4_000_000
)

// The digests of two jobs with the same id.
const (
	ownDigest   = 7
	otherDigest = 8
)

// recordIn returns the record of a job that has started, after the changes.
func recordIn(state State, changes ...func(*row)) *row {
	r := &row{
		Record: Record{ID: "a", Queue: "q", Task: "t", State: state, Started: time.UnixMilli(longAgo), Updated: time.UnixMilli(longAgo)},
		key:    "a", version: 2, claim: 1, digest: ownDigest, now: judgedAt,
		leased: state == Running, inProgress: !state.Final(),
	}
	for _, change := range changes {
		change(r)
	}
	return r
}

func ofTheReplacement(r *row) {
	r.revision = replacedAt
	r.latestRevision = replacedAt
}

func withAWaitingReplacement(r *row) { r.latestRevision = replacedAt }

func inAnotherQueue(r *row) {
	r.key += copyMark
	r.Queue = "other"
}

func beforeAttempt2(r *row) { r.nextAttempt = 2 }

func cancelledAt(at int64) func(*row) {
	return func(r *row) {
		r.cancelled = at
		r.Error = notRunningWhenCancelled()
	}
}

func purged(r *row) { r.Error = &Failure{Kind: kindPurged} }

// message returns the first message of the job of recordIn, after the changes.
func message(changes ...func(*Job)) *Job {
	j := &Job{ID: "a", Queue: "q", Task: "t", Attempt: 1, Digest: ownDigest}
	j.origin.Timestamp = longAgo
	for _, change := range changes {
		change(j)
	}
	return j
}

func otherArguments(j *Job) { j.Digest = otherDigest }

func sentAfterwards(j *Job) { j.origin.Timestamp = afterwards }

func replacing(j *Job) { j.origin.Revision = replacedAt }

func retry(j *Job) {
	j.Attempt = 2
	j.origin.Retry = true
}

func deferredDuplicate(j *Job) { j.origin.Repeats = true }

func replayedByID(j *Job) { j.Replayed = time.UnixMilli(afterwards) }

func resentMember(j *Job) {
	replayedByID(j)
	j.origin.Resent = true
}

func replayedInBulk(j *Job) {
	replayedByID(j)
	j.origin.BulkReplay = true
}

// referring makes the message a dead letter that refers to the record that its own job has had.
func referring(j *Job) { j.reference = reference(j.ID, j.Digest) }

func (a action) String() string {
	return [...]string{"useRecord", "takeOver", "resetRecord", "awaitOther", "awaitAttempt", "shareOutcome", "endCancelled", "endReplaced", "endReused", "awaitShared", "replaceShared"}[a]
}

type ruleCase struct {
	name    string
	records copies // a message that has to wait must wait for the last one
	message *Job
	want    action
}

func checkRule(t *testing.T, cases []ruleCase) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			got := c.records.judge(c.message)
			if got.action != c.want {
				t.Fatalf("got %v, want %v", got.action, c.want)
			}
			var awaited *row
			if c.want == awaitOther || c.want == awaitAttempt {
				awaited = c.records[len(c.records)-1]
			}
			if got.awaited != awaited {
				t.Errorf("got the awaited record %+v, want %+v", got.awaited, awaited)
			}
		})
	}
}

func TestOnlyOneMessageOfAJobRuns(t *testing.T) {
	checkRule(t, []ruleCase{
		{"a new job runs", nil, message(), useRecord},
		{"a duplicate waits for the running attempt", copies{recordIn(Running)}, message(), awaitAttempt},
		{"a duplicate waits for the retry", copies{recordIn(Waiting, beforeAttempt2)}, message(), awaitAttempt},
		{"the retry runs", copies{recordIn(Waiting, beforeAttempt2)}, message(retry), useRecord},
		{"a successful job does not run again", copies{recordIn(Done)}, message(), shareOutcome},
		{"not even after a replay", copies{recordIn(Done)}, message(replayedByID), shareOutcome},
		{"a duplicate that has waited shares a failure", copies{recordIn(Failed)}, message(deferredDuplicate), shareOutcome},
		{"a duplicate that has waited shares a purge", copies{recordIn(Cancelled, purged)}, message(deferredDuplicate), shareOutcome},
		{"a member that is sent again shares a later failure", copies{recordIn(Failed)}, message(resentMember), shareOutcome},
		{"it shares a success even with other arguments", copies{recordIn(Done)}, message(resentMember, otherArguments), shareOutcome},
		{"a failed job may be sent again", copies{recordIn(Failed)}, message(), useRecord},
		{"each queue runs the id once", copies{recordIn(Done, inAnotherQueue)}, message(), useRecord},
	})
}

func TestWhenAnotherJobMayHaveTheRecord(t *testing.T) {
	checkRule(t, []ruleCase{
		{"not after a success", copies{recordIn(Done)}, message(otherArguments), endReused},
		{"not during an attempt", copies{recordIn(Running)}, message(otherArguments), endReused},
		{"after a failure", copies{recordIn(Failed)}, message(otherArguments), takeOver},
		{"after a purge", copies{recordIn(Cancelled, purged)}, message(otherArguments), takeOver},
		{"not the retry of a job that has lost the record", copies{recordIn(Failed)}, message(otherArguments, retry), endReused},
		{"a replay by id, even after a success", copies{recordIn(Done)}, message(otherArguments, referring, replayedByID), takeOver},
		{"a replay by id waits for a started job", copies{recordIn(Waiting)}, message(otherArguments, referring, replayedByID), awaitOther},
		{"not a bulk replay", copies{recordIn(Failed)}, message(otherArguments, referring, replayedInBulk), endReused},
		{"a bulk replay of a dead letter without a reference", copies{recordIn(Failed)}, message(otherArguments, replayedInBulk), takeOver},
	})
}

func TestOnlyALaterReplayByIDOrAReplacementUndoesACancellation(t *testing.T) {
	cancelled := func(at int64) copies { return copies{recordIn(Cancelled, cancelledAt(at))} }
	checkRule(t, []ruleCase{
		{"the job's message", cancelled(longAgo), message(), endCancelled},
		{"a bulk replay", cancelled(longAgo), message(replayedInBulk), endCancelled},
		{"a later replay by id", cancelled(longAgo), message(replayedByID), useRecord},
		{"an earlier replay by id", cancelled(judgedAt), message(replayedByID), endCancelled},
		{"a message in another queue", copies{recordIn(Cancelled, cancelledAt(longAgo), inAnotherQueue)}, message(), endCancelled},
		{"a later replacement", cancelled(longAgo), message(replacing), resetRecord},
	})
}

func TestAReplacementEndsOnlyJobsThatHaveNotStarted(t *testing.T) {
	replaced := copies{recordIn(Done, ofTheReplacement)}
	notStarted := func(r *row) { r.inProgress = false }
	checkRule(t, []ruleCase{
		{"an earlier job ends", replaced, message(otherArguments), endReplaced},
		{"a replay of it leaves a dead letter", replaced, message(otherArguments, replayedByID), endReused},
		{"a started job continues", copies{recordIn(Waiting, beforeAttempt2, withAWaitingReplacement)}, message(retry), useRecord},
		{"the replacement waits for that job", copies{recordIn(Waiting, withAWaitingReplacement)}, message(replacing), awaitOther},
		{
			"it waits for a job in another queue too",
			copies{recordIn(Waiting, ofTheReplacement, notStarted), recordIn(Running, inAnotherQueue)},
			message(replacing), awaitOther,
		},
		{"it gets the record when that job has ended", copies{recordIn(Done, withAWaitingReplacement)}, message(replacing), resetRecord},
		{"a plain job does not get it instead", copies{recordIn(Done, withAWaitingReplacement)}, message(sentAfterwards), endReused},
	})
}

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
			t.Errorf("%+v: got the action %v, want %v", c, got, c.want)
		}
	}
}
