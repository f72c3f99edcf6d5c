package sendqueue

import (
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/restart"
)

// resetAfter is how long a session lives that is no part of the trouble before it.
const resetAfter = 2 * time.Second

// link is what a book knows of the session.
type link struct {
	up        bool
	since     time.Time // of up
	tries     restart.Series
	trouble   error     // why nothing is published; nil: nothing is wrong
	away      time.Time // since when there is trouble, or no session
	resume    time.Time // nothing is published before
	blockedBy string    // the broker's words
	blocked   time.Time // since when it blocks us; zero: it does not
}

// connected: there is a session.
func (l *link) connected(now time.Time) {
	l.up, l.since, l.trouble = true, now, nil
	l.tries.Up(now)
}

// apart: there is no session, for that reason.
func (l *link) apart(err error) {
	if !l.up {
		l.trouble = err
	}
}

// ended: the session is dead.
func (l *link) ended(err error, now time.Time) {
	l.up, l.blocked = false, time.Time{}
	l.depart(now)
	if err == nil {
		err = broker.ErrClosed
	}
	l.trouble = fmt.Errorf("the connection was lost: %w", err)
}

// failed: the session lives, and what it was given was not taken, or is lost.
func (l *link) failed(err error, now time.Time, random float64) {
	if l.up {
		l.depart(now)
		l.trouble, l.resume = err, now.Add(l.tries.Next(now, random))
	}
}

// depart notes since when there is trouble. A session that lives for a moment only is
// no end of it.
func (l *link) depart(now time.Time) {
	if l.away.IsZero() || l.trouble == nil && now.Sub(l.since) >= resetAfter {
		l.away = now
	}
}

// well: the broker has answered.
func (l *link) well(now time.Time) {
	if !l.away.IsZero() && l.up {
		l.trouble, l.away = nil, time.Time{}
		l.tries.Up(now)
	}
}

// block notes what the session says of itself: since when, and why, the broker takes
// nothing.
func (l *link) block(reason string, since time.Time) { l.blockedBy, l.blocked = reason, since }
