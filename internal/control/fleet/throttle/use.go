package throttle

import "time"

const (
	// memory is how long a want lasts at least, and half of how long at most.
	memory = 250 * time.Millisecond
	// patience is how long a pool begins nothing before it draws a ticket. So pools take turns
	// where there are more of them than parts.
	patience = 2 * time.Second
	// rejoin is how long tasks count that outlive a goodbye: only the member may be restarting.
	rejoin = 2 * time.Second
)

// use is what a pool does with the parts of one key. It is told the time.
type use struct {
	began   []time.Time // the starts whose parts are in use, oldest first
	running int

	peaks  [2]Parts // of the wants since turned, and before
	turned time.Time
	asked  time.Time
	shut   time.Time // since when it has asked in vain; zero: it has not
	ticket int64

	starved time.Time // since when it has had no free start permit for its waiting tasks
}

// used lets the time pass, and returns what is in use.
func (u *use) used(l Limit, now time.Time) Parts {
	for period := l.Period(); len(u.began) > 0 && now.Sub(u.began[0]) >= period; {
		u.began = u.began[1:]
	}
	if now.Sub(u.asked) > 2*memory {
		u.peaks, u.shut, u.starved, u.ticket = [2]Parts{}, time.Time{}, time.Time{}, 0
	}
	if now.Sub(u.turned) >= memory {
		u.peaks, u.turned = [2]Parts{1: u.peaks[0]}, now
	}
	return Parts{len(u.began), u.running}
}

func (u *use) enter(l Limit, may Parts, ready int, round int64, now time.Time) (ok bool, again time.Duration) {
	used, free, served := u.used(l, now), Parts{ready, ready}, true
	u.asked = now
	for kind, total := range l.parts() {
		if total > 0 {
			free[kind], served = max(may[kind]-used[kind], 0), served && may[kind] > 0
		}
	}
	for kind := range free { // parts of one kind are no good without the other
		u.peaks[0][kind] = max(u.peaks[0][kind], used[kind]+min(ready, free[1-kind]+1))
	}
	if free[Starts] > 0 {
		u.starved = time.Time{}
	} else if u.starved.IsZero() {
		u.starved = now
	}
	if min(free[Starts], free[Runs]) > 0 {
		u.began, u.running, u.shut, u.ticket = append(u.began, now), u.running+1, time.Time{}, 0
		return true, 0
	}
	u.wait(served, round, now)
	if free[Starts] == 0 && len(u.began) > 0 {
		again = u.began[0].Add(l.Period()).Sub(now)
	}
	return false, again
}

// wait draws a ticket in time. Of two in the same round, that of a pool with parts is behind.
func (u *use) wait(served bool, round int64, now time.Time) {
	if u.shut.IsZero() {
		u.shut = now
	}
	if u.ticket == 0 && now.Sub(u.shut) >= patience {
		if u.ticket = 2*round + 1; served {
			u.ticket++
		}
	}
}

func (u *use) claim(l Limit, may Parts, now time.Time) (c Claim) {
	used := u.used(l, now)
	for kind, total := range l.parts() {
		c.Want[kind] = min(max(used[kind], u.peaks[0][kind], u.peaks[1][kind]), total)
		if total > 0 && used[kind] > may[kind] {
			c.Over[kind] = used[kind]
		}
	}
	c.Ticket, c.FreeAt = u.ticket, u.freeAt(l, may, now)
	return c
}

// busy is Claim.Busy.
func (u *use) busy(l Limit, now time.Time) (d time.Duration) {
	if n := len(u.began); n > 0 {
		d = u.began[n-1].Add(l.Period()).Sub(now)
	}
	if u.running > 0 {
		d = max(d, rejoin)
	}
	return d
}
