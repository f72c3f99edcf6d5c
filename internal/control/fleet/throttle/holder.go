package throttle

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// The leader is told of other wants at most this often, and less often the more there is to tell.
const pace, pacePerClaim = 20 * time.Millisecond, 100 * time.Microsecond

// Holder has the parts of one instance.
type Holder struct {
	member  string
	changed func() // has Report called soon

	mu      sync.Mutex // of its gates, too
	own     map[string]Limit
	limits  map[string]Limit // that count in the fleet
	gates   map[Seat]*Gate   // without a key
	table   Table
	may     map[Seat]Parts
	heard   time.Time
	told    Report
	looking bool // a look is due
}

// NewHolder makes that of a member. It calls changed, which must not block, when it has
// something to report.
func NewHolder(member string, changed func()) *Holder {
	return &Holder{member: member, changed: changed, own: map[string]Limit{}, gates: map[Seat]*Gate{}}
}

// Define adds limits, or changes them.
func (h *Holder) Define(limits map[string]Limit) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for name, l := range limits {
		l.Burst = l.parts()[Starts]
		h.own[name] = l
	}
	h.changed()
}

// Defined returns the instance's own limit of that name.
func (h *Holder) Defined(name string) (Limit, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	l, ok := h.own[name]
	return l, ok
}

// Offer is those of the instance's own limits that a pool has.
func (h *Holder) Offer() map[string]Limit {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := map[string]Limit{}
	for seat := range h.gates {
		all[seat.Throttle] = h.own[seat.Throttle]
	}
	return all
}

// Open returns the gate of a pool; one that replaces another goes on with what that has in use.
// It calls wake, which must not block, when there may be more parts.
func (h *Holder) Open(pool, throttle string, wake func()) *Gate {
	h.mu.Lock()
	defer h.mu.Unlock()
	seat := Seat{Throttle: throttle, Pool: pool}
	if h.gates[seat] == nil {
		h.gates[seat] = &Gate{holder: h, seat: seat, uses: map[string]*use{}}
	}
	h.gates[seat].wake = wake
	h.changed()
	return h.gates[seat]
}

// Heard is told of each word of the leader. It keeps both arguments, and does not change them.
func (h *Holder) Heard(limits map[string]Limit, t Table) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.limits, h.table, h.heard, h.may = limits, t, time.Now(), map[Seat]Parts{}
	for _, hand := range t.Hands {
		if hand.Member != h.member {
			continue
		}
		if h.may[hand.Seat] = hand.May; hand.Lowered > h.told.Round {
			h.changed()
		}
	}
	for _, g := range h.gates {
		if g.wake != nil {
			g.wake()
		}
		h.lookSoon()
	}
}

// Blocked is told each second while the broker blocks publishers. No leader can give the parts
// to others then, and it takes running tasks for the broker to get well.
func (h *Holder) Blocked() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now := time.Now(); !h.lapsed(now) {
		h.heard = now
	}
}

func (h *Holder) lapsed(now time.Time) bool { return now.Sub(h.heard) >= lease }

// Report is what to tell the leader.
func (h *Holder) Report() Report {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.told = Report{h.table.Round, h.claims(time.Now())}
	return h.told
}

// Goodbye gives all parts up until the leader is heard again, and returns the last report.
func (h *Holder) Goodbye() Report {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.may, h.heard = nil, time.Time{}
	now := time.Now()
	claims := h.claims(now)
	for i, c := range claims {
		g := h.gates[Seat{Throttle: c.Throttle, Pool: c.Pool}]
		claims[i].Busy = g.uses[c.Key].busy(g.limit(), now)
	}
	return Report{h.table.Round, claims}
}

func (h *Holder) claims(now time.Time) (all []Claim) {
	for _, g := range h.gates {
		all = append(all, g.claims(now)...)
	}
	maps.DeleteFunc(h.gates, func(_ Seat, g *Gate) bool { return g.wake == nil && len(g.uses) == 0 })
	slices.SortFunc(all, func(a, b Claim) int { return a.compare(b.Seat) })
	return all
}

func (h *Holder) lookSoon() {
	if !h.looking {
		h.looking = true
		time.AfterFunc(pace+time.Duration(len(h.told.Claims))*pacePerClaim, h.look)
	}
}

// look reports what has changed, and goes on looking while parts are in use.
func (h *Holder) look() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.looking = false
	now := time.Now()
	if h.lapsed(now) {
		return
	}
	claims := h.claims(now)
	if !slices.Equal(claims, h.told.Claims) {
		h.changed()
	}
	if slices.ContainsFunc(claims, func(c Claim) bool { return c.Want != Parts{} }) {
		h.lookSoon()
	}
}
