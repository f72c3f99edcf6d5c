package throttle

import (
	"cmp"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/supervisor"
)

const (
	// MaxKeys bounds the keys of which a pool has parts at once: each is in the state of the fleet.
	MaxKeys = 5000
	// linger is how long a pool keeps the parts of a key that has no task.
	linger = 2 * time.Second
)

// Gate lets the tasks of one pool begin as far as its parts allow.
type Gate struct {
	holder *Holder
	seat   Seat
	wake   func()          // nil: it is closed
	uses   map[string]*use // by key

	turnedAway time.Time // when a task last had to wait because of MaxKeys
}

// limit is the one that counts.
func (g *Gate) limit() Limit {
	return cmp.Or(g.holder.limits[g.seat.Throttle], g.holder.own[g.seat.Throttle])
}

func (g *Gate) seatOf(key string) Seat { return Seat{g.seat.Throttle, key, g.seat.Pool} }

// Enter reports whether a task of that key may begin now, of so many that are ready to. If not,
// again is when a part gets free, or 0. Who waits asks ten times a second, or is taken to want no
// more.
func (g *Gate) Enter(key string, ready int) (ok bool, again time.Duration) {
	h := g.holder
	h.mu.Lock()
	defer h.mu.Unlock()
	l, now := g.limit(), time.Now()
	if l.Per == "" {
		key = ""
	}
	if h.lapsed(now) {
		return false, 0
	}
	if g.uses[key] == nil {
		if len(g.uses) >= MaxKeys {
			g.turnedAway = now
			return false, 0
		}
		g.uses[key] = new(use)
	}
	h.lookSoon()
	return g.uses[key].enter(l, h.may[g.seatOf(key)], ready, h.table.Round, now)
}

// Leave is called once for each task that has entered, when it runs no more.
func (g *Gate) Leave(key string) {
	g.holder.mu.Lock()
	defer g.holder.mu.Unlock()
	if u := g.uses[key]; u == nil || u.running == 0 { // the limit had no keys when it entered
		key = ""
	}
	g.uses[key].running--
}

// Close says that the pool is gone. Its parts return as they get free.
func (g *Gate) Close() {
	g.holder.mu.Lock()
	defer g.holder.mu.Unlock()
	g.wake = nil
	g.holder.changed()
}

// claims forgets the keys that are done with. Without keys a pool always has a claim.
func (g *Gate) claims(now time.Time) (all []Claim) {
	l := g.limit()
	always := l.Per == "" && g.wake != nil
	if always && g.uses[""] == nil {
		g.uses[""] = new(use)
	}
	for key, u := range g.uses {
		c := u.claim(l, g.holder.may[g.seatOf(key)], now)
		if c.Want == (Parts{}) && u.running == 0 && now.Sub(u.asked) > linger && (key != "" || !always) {
			delete(g.uses, key)
			continue
		}
		c.Seat = g.seatOf(key)
		all = append(all, c)
	}
	return all
}

// Limit is the one that counts in the fleet, with its defaults.
func (g *Gate) Limit() Limit {
	g.holder.mu.Lock()
	defer g.holder.mu.Unlock()
	return g.limit()
}

// Inspect describes the throttle, all but how many tasks wait.
func (g *Gate) Inspect() *supervisor.Throttle {
	h := g.holder
	h.mu.Lock()
	defer h.mu.Unlock()
	l := g.limit()
	t := &supervisor.Throttle{Name: g.seat.Throttle, Rate: l.Rate, Burst: l.Burst, Running: l.Running, Per: l.Per}
	if h.lapsed(time.Now()) {
		t.Problem = "the leader of the fleet is not heard, so nothing begins"
		return t
	}
	for _, hand := range h.table.Hands {
		switch {
		case hand.Throttle != t.Name:
		case hand.Member == h.member && hand.Pool == g.seat.Pool:
			t.BurstParts, t.RunningParts = t.BurstParts+hand.May[Starts], t.RunningParts+hand.May[Runs]
		case !hand.Until.IsZero():
			t.Problem = "the starts of an instance that is gone count until " + hand.Until.Format(time.RFC3339)
		case h.table.Unheard[hand.Member] > 0:
			t.Problem = fmt.Sprintf("an instance that does not answer keeps its parts for %d s more", lostAfter+1-h.table.Unheard[hand.Member])
		}
	}
	if len(g.uses) >= MaxKeys {
		t.Problem = fmt.Sprintf("the pool counts %d keys at once, and further ones wait", MaxKeys)
	}
	return t
}
