package backlog

import (
	"slices"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func partitionOf(limit, key string) jobrecord.Partition {
	return jobrecord.NewPartition("q", 0, limit, key)
}

// indexOf returns an Index that has stored a job of each partition, in this order.
func indexOf(names ...jobrecord.Partition) *Index {
	x := NewIndex()
	for _, name := range names {
		x.Adding(name)
		x.Added(name)
	}
	return x
}

// wantReads checks which partitions x reads, if each limit may have one lease.
func wantReads(t *testing.T, x *Index, now time.Time, want ...jobrecord.Partition) {
	t.Helper()
	var got []jobrecord.Partition
	for _, r := range x.Reads(now, 1, func(string) int { return 1 }) {
		got = append(got, r.Partition)
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Fatalf("got reads of %q, want %q", got, want)
	}
}

func TestAReadIsDiscardedIfAnOlderJobHasReturnedMeanwhile(t *testing.T) {
	a := partitionOf("mail", "a")
	x := indexOf(a)
	wantReads(t, x, start, a)
	x.Returned(a)
	if x.Read(a, 1, true, start) {
		t.Fatal("the job of the read may start before the one that has returned")
	}
	wantReads(t, x, start, a)
	if !x.Read(a, 1, false, start) {
		t.Error("the next read is discarded too")
	}
}

func TestTheKeysOfALimitTakeTurns(t *testing.T) {
	a := partitionOf("mail", "a")
	b := partitionOf("mail", "b")
	x := indexOf(a, b)
	for _, next := range []jobrecord.Partition{a, b, a, b} {
		wantReads(t, x, start, next)
		x.Read(next, 1, false, start)
		x.Started(next)
		x.Settled(next, true)
	}
}

func TestALimitWithoutRoomDoesNotDelayAnother(t *testing.T) {
	mail := partitionOf("mail", "a")
	sms := partitionOf("sms", "a")
	x := indexOf(mail)
	wantReads(t, x, start, mail)
	x.Read(mail, 1, false, start)
	x.Started(mail)
	x.Found([]jobrecord.Partition{mail, sms})
	wantReads(t, x, start, sms)
}

func TestAPauseWithAKnownEndLastsUntilThenOrUntilALimitChanges(t *testing.T) {
	a := partitionOf("mail", "a")
	due := start.Add(time.Hour)
	paused := func() *Index {
		x := indexOf(a)
		x.Pause(a, Wait{Until: due}, start)
		return x
	}
	x := paused()
	if got := x.Exhausted("mail"); got != (Exhausted{Keys: 1, Refill: due}) {
		t.Errorf("got %+v, want one key that is exhausted until %v", got, due)
	}
	x.Finished(a, false)
	wantReads(t, x, due.Add(-time.Millisecond))
	wantReads(t, x, due, a)

	x = paused()
	x.ResumeAll()
	wantReads(t, x, start, a)
}

func TestAPauseWithoutAKnownEndBacksOffUntilAJobEnds(t *testing.T) {
	a := partitionOf("mail", "a")
	x := indexOf(a)
	var pauses []time.Duration
	for range 10 {
		x.Pause(a, Wait{}, start)
		pauses = append(pauses, x.NextDue().Sub(start))
	}
	if !slices.IsSorted(pauses) || pauses[0] != shortestPause || slices.Max(pauses) != longestPause {
		t.Errorf("got the pauses %v, want them to grow from %v to %v", pauses, shortestPause, longestPause)
	}
	wantReads(t, x, start)
	x.Finished(a, false)
	wantReads(t, x, start, a)
}

func TestASearchForgetsPurgedPartitionsButNotJobsThatWereAddedMeanwhile(t *testing.T) {
	purged := partitionOf("mail", "a")
	added := partitionOf("mail", "b")
	x := indexOf(purged, added)
	x.Searching()
	x.Adding(added)
	x.Found(nil)
	if x.HasJobs(purged) || !x.HasJobs(added) {
		t.Errorf("got jobs in the purged partition: %v, and in the other: %v, want false and true", x.HasJobs(purged), x.HasJobs(added))
	}
}
