package calendar

import (
	"hash/fnv"
	"time"

	cron "github.com/netresearch/go-cron"
)

const (
	// Grace is how late a run may be before it counts as missed. It is longer than a change of leader
	// takes.
	Grace = time.Minute
	// MaxAhead is the largest backward jump of the clock that a schedule waits out. After a larger
	// one it continues from the new time.
	MaxAhead = time.Hour
)

// Calendar computes the due times of one schedule.
type Calendar struct {
	name          string
	cron          cron.Schedule // nil for an interval schedule
	hourly        bool          // the cron expression matches every hour
	zone          *time.Location
	every, jitter time.Duration
	expires       time.Duration // 0: never
	skipMissed    bool
}

// Next is the first time after t, in the zone of the schedule, or the zero time if none comes.
func (c *Calendar) Next(t time.Time) time.Time {
	if c.cron == nil {
		step := int64(c.every / time.Second)
		return time.Unix((t.Unix()/step+1)*step, 0).UTC()
	}
	t = t.In(c.zone)
	next := c.cron.Next(t)
	// When daylight saving time skips an hour, the cron library moves only the first run of that hour
	// to the next one. Find the others by using the zone's previous offset.
	if end, before, by := shifted(t); by > 0 {
		if skipped := c.cron.Next(t.In(time.FixedZone("", before))); skipped.Before(end) && skipped.Before(next) {
			return skipped.In(c.zone)
		}
	}
	// When an hour is repeated, the library fires its runs twice. Only hourly schedules should.
	if end, _, by := shifted(next); by < 0 && !c.hourly {
		return c.cron.Next(end.Add(-time.Second))
	}
	return next
}

// shifted detects whether t falls just after a change of its zone's offset, within the length of that
// jump. If so, it returns the end of that period, the previous offset and the jump, both in seconds.
// Otherwise it returns zero values.
func shifted(t time.Time) (end time.Time, before, by int) {
	change, _ := t.ZoneBounds()
	_, before = change.Add(-time.Second).Zone()
	_, after := t.Zone()
	if end = change.Add((time.Duration(after-before) * time.Second).Abs()); change.IsZero() || !t.Before(end) {
		return time.Time{}, 0, 0
	}
	return end, before, after - before
}

// ID returns the task id for a due time. Every leader computes the same id, so a run that is sent
// twice can be recognized.
func (c *Calendar) ID(due time.Time) string {
	return "schedule/" + c.name + "/" + due.UTC().Format(time.RFC3339)
}

// SentAt returns a due time plus its jitter. The jitter is derived from the task id, so that all
// leaders agree on it.
func (c *Calendar) SentAt(due time.Time) time.Time {
	h := fnv.New64a()
	_, _ = h.Write([]byte(c.ID(due))) // writing to a hash cannot fail
	return due.Add(time.Duration(h.Sum64()%uint64(c.jitter/time.Second+1)) * time.Second)
}

// Action is what a leader does about a schedule.
type Action uint8

const (
	Wait   Action = iota // nothing is due before the returned time
	Fire                 // send the run that is due at the returned time
	Skip                 // all runs up to the returned time were missed
	Rewind               // the clock jumped back too far: continue from the returned time
)

// Decide returns what to do now, given that all runs up to done have been handled. Unless the action
// is Wait, the returned time is the new value of done.
func (c *Calendar) Decide(done, now time.Time) (Action, time.Time) {
	action, at := c.decide(done, now)
	if action == Fire && c.expires > 0 && !now.Before(c.SentAt(at).Add(c.expires)) {
		return Skip, at // the pool would drop it
	}
	return action, at
}

// DecideSince is like Decide for a sender that has been working through due runs from since until now. A run that
// was not missed at since has only waited for its turn, so SkipMissed does not drop it.
func (c *Calendar) DecideSince(done, since, now time.Time) (Action, time.Time) {
	if !c.skipMissed {
		return c.Decide(done, now)
	}
	if action, at := c.Decide(done, since); action == Skip {
		return action, at
	}
	sendsLate := *c
	sendsLate.skipMissed = false
	return sendsLate.Decide(done, now)
}

func (c *Calendar) decide(done, now time.Time) (Action, time.Time) {
	if done.Sub(now) > MaxAhead {
		return Rewind, now
	}
	next := c.Next(done)
	late := now.Add(-Grace - c.jitter)
	switch {
	case next.IsZero() || c.SentAt(next).After(now):
		return Wait, next
	case next.After(late):
		return Fire, next
	}
	// Skip the missed runs if the schedule says so, or if a newer run is due anyway.
	if fresh := c.Next(late); c.skipMissed || !fresh.IsZero() && !fresh.After(now) {
		return Skip, late
	}
	if latest := c.latest(next, late); latest.After(next) {
		return Skip, latest.Add(-time.Second)
	}
	return Fire, next
}

// latest returns the last due time up to limit. first is a known due time. It uses binary search,
// because a clock that jumped forward by years has passed millions of runs.
func (c *Calendar) latest(first, limit time.Time) time.Time {
	if second := c.Next(first); second.IsZero() || second.After(limit) { // the usual case needs no search
		return first
	}
	for limit.Sub(first) >= time.Second {
		middle := first.Add(limit.Sub(first) / 2)
		if next := c.Next(middle); next.IsZero() || next.After(limit) {
			limit = middle
		} else {
			first = next
		}
	}
	return first
}
