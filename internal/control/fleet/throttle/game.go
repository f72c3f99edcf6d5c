package throttle

import (
	"cmp"
	"maps"
	"math"
	"slices"
)

// game is all who have or want parts of one limit: of a throttle, or of one key of it.
type game []*player

type player struct {
	Hand
	claim       Claim
	claims      bool
	heard, left bool // its member
	due         int  // parts of the kind that is being dealt
}

func (s Seat) compare(t Seat) int {
	return cmp.Or(cmp.Compare(s.Throttle, t.Throttle), cmp.Compare(s.Key, t.Key), cmp.Compare(s.Pool, t.Pool))
}

// games puts hands and claims together, in a fixed order: else parts would wander.
func (t *Table) games(members map[string]Word) (all []game) {
	players := map[Hand]*player{} // by seat and member
	for _, h := range t.Hands {
		players[Hand{Seat: h.Seat, Member: h.Member}] = &player{Hand: h}
	}
	for member, w := range members {
		for _, c := range cmp.Or(w.Report, new(Report)).Claims {
			id := Hand{Seat: c.Seat, Member: member}
			if players[id] == nil && !w.Bye {
				players[id] = &player{Hand: id}
			}
			if p := players[id]; p != nil {
				p.claim, p.claims = c, true
			}
		}
	}
	order := func(a, b *player) int { return cmp.Or(a.compare(b.Seat), cmp.Compare(a.Member, b.Member)) }
	var last *player
	for _, p := range slices.SortedFunc(maps.Values(players), order) {
		if last == nil || last.Throttle != p.Throttle || last.Key != p.Key {
			all = append(all, nil)
		}
		all[len(all)-1], last = append(all[len(all)-1], p), p
	}
	return all
}

// deal deals all parts. Both kinds go by the same order, or two pools could each wait for the
// part that the other has.
func (g game) deal(parts Parts, round int64) {
	ticket := func(p *player) int64 { return cmp.Or(p.claim.Ticket, math.MaxInt64) }
	g = slices.SortedStableFunc(slices.Values(g), func(a, b *player) int {
		return cmp.Or(cmp.Compare(ticket(a), ticket(b)), cmp.Compare(b.May[Runs], a.May[Runs]), cmp.Compare(b.May[Starts], a.May[Starts]))
	})
	for kind, total := range parts {
		g.move(kind, total, round)
	}
}

// move deals the parts of one kind. Those of a member that is not heard stay where they are.
func (g game) move(kind, total int, round int64) {
	var present game
	free := total
	for _, p := range g {
		free -= p.Held[kind]
		switch {
		case !p.heard:
			total -= p.Held[kind]
		case p.claims:
			present = append(present, p)
		case p.May[kind] > 0:
			p.May[kind], p.Lowered = 0, round
		}
	}
	if !present.divide(kind, max(total, 0)) {
		return
	}
	for _, p := range present {
		if p.due < p.May[kind] {
			p.Lowered = round
		}
		more := max(min(p.due-p.Held[kind], free), 0)
		p.Held[kind], free = p.Held[kind]+more, free-more
		p.May[kind] = min(p.due, p.Held[kind])
	}
}

// divide sets what is due to each: an even share, no more than it wants, and then an even share of
// what nobody wants, so that its next task need not wait for the leader. It reports whether that is
// worth moving parts for.
func (g game) divide(kind, total int) (worth bool) {
	dealt := 0
	for _, p := range g {
		p.due, dealt = 0, dealt+p.May[kind]
	}
	spare := g.pour(total, func(p *player) int { return p.claim.Want[kind] })
	lacks := slices.ContainsFunc(g, func(p *player) bool { return p.due > p.May[kind] })
	g.pour(spare, func(*player) int { return total })
	return lacks || dealt != total || slices.ContainsFunc(g, func(p *player) bool { return p.due > 0 && p.May[kind] == 0 })
}

// pour adds n parts evenly to what is due, up to most for each, and returns the rest. Odd ones go
// to the first.
func (g game) pour(n int, most func(*player) int) int {
	for g = slices.Clone(g); n > 0; {
		if g = slices.DeleteFunc(g, func(p *player) bool { return p.due >= most(p) }); len(g) == 0 {
			break
		}
		each := max(n/len(g), 1)
		for _, p := range g {
			more := min(each, most(p)-p.due, n)
			p.due, n = p.due+more, n-more
		}
	}
	return n
}
