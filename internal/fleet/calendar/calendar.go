package calendar

import (
	"hash/fnv"
	"time"

	cron "github.com/netresearch/go-cron"
)

const (
	// Grace is how late a time may be without being missed. It is longer than a takeover.
	Grace = time.Minute
	// MaxAhead is how far a clock may be set back and is still waited for.
	MaxAhead = time.Hour
)

// Calendar is the times of one schedule.
type Calendar struct {
	name          string
	cron          cron.Schedule // nil: every
	hourly        bool          // the hour of cron begins with *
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
	// The parser has only the first time of an hour that is skipped run in the hour after it.
	if end, before, by := shifted(t); by > 0 {
		if skipped := c.cron.Next(t.In(time.FixedZone("", before))); skipped.Before(end) && skipped.Before(next) {
			return skipped.In(c.zone)
		}
	}
	// And it has those of an hour that is repeated run twice.
	if end, _, by := shifted(next); by < 0 && !c.hourly {
		return c.cron.Next(end.Add(-time.Second))
	}
	return next
}

// shifted says by how many seconds the clock has jumped, if t is within as many after that; and
// then when they end, and what the offset of the zone was before.
func shifted(t time.Time) (end time.Time, before, by int) {
	change, _ := t.ZoneBounds()
	_, before = change.Add(-time.Second).Zone()
	_, after := t.Zone()
	if end = change.Add((time.Duration(after-before) * time.Second).Abs()); change.IsZero() || !t.Before(end) {
		return time.Time{}, 0, 0
	}
	return end, before, after - before
}

// ID is that of the task for a time. Whoever sends it, and how often, it is the same.
func (c *Calendar) ID(due time.Time) string {
	return "schedule/" + c.name + "/" + due.UTC().Format(time.RFC3339)
}

// SentAt is a time with its jitter. That comes from the id, so that all leaders agree on it.
func (c *Calendar) SentAt(due time.Time) time.Time {
	h := fnv.New64a()
	_, _ = h.Write([]byte(c.ID(due))) // into memory
	return due.Add(time.Duration(h.Sum64()%uint64(c.jitter/time.Second+1)) * time.Second)
}

// Action is what a leader does about a schedule.
type Action uint8

const (
	Wait   Action = iota // nothing is due before the time
	Fire                 // send the task of the time
	Skip                 // all up to the time was missed
	Rewind               // the clock was set back too far to wait for it: go on from the time
)

// Decide says what to do now when all times up to done are dealt with. Unless that is to wait,
// the time that it returns is the next done.
func (c *Calendar) Decide(done, now time.Time) (Action, time.Time) {
	action, at := c.decide(done, now)
	if action == Fire && c.expires > 0 && !now.Before(c.SentAt(at).Add(c.expires)) {
		return Skip, at // the pool would drop it
	}
	return action, at
}

func (c *Calendar) decide(done, now time.Time) (Action, time.Time) {
	if done.Sub(now) > MaxAhead {
		return Rewind, now
	}
	next, late := c.Next(done), now.Add(-Grace-c.jitter)
	switch {
	case next.IsZero() || c.SentAt(next).After(now):
		return Wait, next
	case next.After(late):
		return Fire, next
	}
	// A time that is due anyway makes up for those before it.
	if fresh := c.Next(late); c.skipMissed || !fresh.IsZero() && !fresh.After(now) {
		return Skip, late
	}
	if latest := c.latest(next, late); latest.After(next) {
		return Skip, latest.Add(-time.Second)
	}
	return Fire, next
}

// latest is the last time up to limit, of which first is one. It bisects, since a clock that was
// set forward by years has passed millions.
func (c *Calendar) latest(first, limit time.Time) time.Time {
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
