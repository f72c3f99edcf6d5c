package throttle

import (
	"maps"
	"slices"
	"time"
)

const (
	// lease is for how long parts may be used after the leader's last word.
	lease = 20 * time.Second
	// lostAfter is how many seconds leaders wait for a member that none of them hears.
	lostAfter = 25
)

// Table says who has which parts. The zero value has dealt none.
type Table struct {
	Round int64  `json:"round,omitempty"` // counts its changes
	Hands []Hand `json:"hands,omitempty"`
	// Unheard is for how many seconds leaders have waited for the first report of a member. Were
	// each to count anew, a row of crashes would leave all parts with the dead.
	Unheard map[string]int `json:"unheard,omitempty"`
}

// Seat is where an instance uses parts.
type Seat struct {
	Throttle string `json:"throttle"`
	Key      string `json:"key,omitempty"`
	Pool     string `json:"pool"`
}

// Hand is the parts at one seat of one member.
type Hand struct {
	Seat
	Member  string    `json:"member"`
	May     Parts     `json:"may"`
	Held    Parts     `json:"held"`              // at least May: nobody else can have these
	Lowered int64     `json:"lowered,omitempty"` // the round in which May last was
	Until   time.Time `json:"until,omitzero"`    // the member is gone, and its parts are in use until then
	FreeAt  int64     `json:"free_at,omitempty"` // copied from the member's Claim
}

// Report is what a member tells the leader.
type Report struct {
	Round  int64   `json:"round,omitempty"` // of the table that it keeps to
	Claims []Claim `json:"claims,omitempty"`
}

// Claim is what a member needs at one seat.
type Claim struct {
	Seat
	Want Parts `json:"want"`
	Over Parts `json:"over,omitzero"` // what is in use, where that is more than may be
	// Ticket is the place in line of a pool that has long begun nothing; the lowest is first.
	Ticket int64 `json:"ticket,omitempty"`
	// Busy is for how long Over stays in use after a goodbye.
	Busy time.Duration `json:"busy_ns,omitempty"`
	// FreeAt is the Unix time at which a pool that has used all its permits of a quota gets the
	// first one back, or 0. It is only shown to operators, so the clocks need not agree.
	FreeAt int64 `json:"free_at,omitempty"`
}

// Word is the last that a leader has heard of a member.
type Word struct {
	*Report // nil: nothing since it leads
	Bye     bool
}

// Tick is called each second in which members can be heard. It reports whether t has changed.
func (t *Table) Tick(members map[string]Word) bool {
	before := t.Unheard
	t.Unheard = map[string]int{}
	for _, h := range t.Hands {
		if w, there := members[h.Member]; there && w.Report == nil {
			t.Unheard[h.Member] = min(before[h.Member], lostAfter) + 1
		}
	}
	return !maps.Equal(before, t.Unheard)
}

// Deal moves parts towards those who want them, as far as that is safe, and reports whether t has
// changed. Who is not among the members has been silent for longer than its lease.
func (t *Table) Deal(limits map[string]Limit, members map[string]Word, now time.Time) bool {
	var hands []Hand
	for _, g := range t.games(members) {
		limit, known := limits[g[0].Throttle]
		for _, p := range g {
			if t.follow(p, members) && p.Until.IsZero() {
				p.bury(now.Add(limit.Period()), now)
			}
		}
		g = slices.DeleteFunc(g, func(p *player) bool { return !p.Until.IsZero() && !now.Before(p.Until) })
		if known { // or it is of a newer release, and stays as it is
			g.deal(limit.parts(), t.Round+1)
		}
		for _, p := range g {
			if p.Held != (Parts{}) {
				hands = append(hands, p.Hand)
			}
		}
	}
	if slices.Equal(hands, t.Hands) {
		return false
	}
	t.Round, t.Hands = t.Round+1, hands
	return true
}

// follow brings a hand up to date with the word of its member, and reports whether that is gone.
func (t *Table) follow(p *player, members map[string]Word) (gone bool) {
	w, there := members[p.Member]
	if w.Report == nil {
		return !there || t.Unheard[p.Member] > lostAfter
	}
	if p.left = w.Bye; p.left {
		return true
	}
	delete(t.Unheard, p.Member)
	p.heard, p.Until, p.FreeAt = true, time.Time{}, p.claim.FreeAt
	if w.Round >= p.Lowered {
		p.Held = p.May
	}
	for kind, n := range p.claim.Over {
		p.Held[kind] = max(p.Held[kind], n)
	}
	return false
}

// bury leaves a member that is gone the parts that are still in use. Without a goodbye those may
// be all that it had for starts, until the worst case; its tasks have presumably ended with it.
func (p *player) bury(worst, now time.Time) {
	p.May, p.Held[Runs], p.Until = Parts{}, 0, worst
	if p.left {
		p.Held, p.Until = p.claim.Over, now.Add(p.claim.Busy)
	}
}
