package credit

import (
	"maps"
	"sync/atomic"
)

// Shares is where pools that share workers agree on how many each has. The zero value is
// ready. Its methods may be called from several goroutines.
type Shares struct {
	claims atomic.Pointer[map[string]claim] // by pool; a map is never changed
}

// Claim is what a pool has, and what it wants.
type Claim struct {
	Share         string // pools with the same one share
	Workers, Next int    // how many it has, and would have if it did not share
	Min, Max      int    // its own least, and the most of all pools together that need more
	Idle, Waiting bool   // whether some of its workers have nothing to do, and something waits for one
}

// claim is a Claim that was settled.
type claim struct {
	share   string
	workers int  // the most that there are while the number changes
	hungry  bool // its tasks wait for one more
	giving  bool // it is to have one less
	modest  bool // it gets along with its least, which take nothing from the others
}

// Settle returns how many workers a pool is to have now. While all are taken, the pool that
// has the most gives one to the hungriest, and so does one that has nothing to do.
func (s *Shares) Settle(pool string, c Claim) (next int) {
	s.change(func(claims map[string]claim) { next, claims[pool] = settle(claims, pool, c) })
	return next
}

// Leave has the others share what a pool had.
func (s *Shares) Leave(pool string) {
	if old := s.claims.Load(); old != nil && len(*old) > 0 {
		s.change(func(claims map[string]claim) { delete(claims, pool) })
	}
}

// change has edit change a copy, again if somebody else was faster.
func (s *Shares) change(edit func(map[string]claim)) {
	for {
		old, claims := s.claims.Load(), map[string]claim{}
		if old != nil {
			maps.Copy(claims, *old)
		}
		if edit(claims); s.claims.CompareAndSwap(old, &claims) {
			return
		}
	}
}

// settle is pure.
func settle(claims map[string]claim, pool string, c Claim) (int, claim) {
	m := claim{share: c.Share, workers: c.Workers, hungry: c.Next > c.Workers || claims[pool].hungry && c.Waiting}
	all, first, largest := c.Workers, true, true
	asked, giving := false, false
	for other, o := range claims {
		if other == pool || o.share != c.Share || o.modest {
			continue
		}
		all, giving, largest = all+o.workers, giving || o.giving, largest && o.workers <= c.Workers
		if o.hungry {
			first = first && o.workers >= c.Workers
			asked = asked || c.Idle && !c.Waiting || o.workers+1 < c.Workers
		}
	}
	next := c.Next
	switch {
	case (asked && all >= c.Max || largest && all > c.Max) && !giving && c.Workers > c.Min:
		m.giving = true
		next = c.Workers - 1
	case next > max(c.Workers, c.Min) && (!first || all >= c.Max):
		next = c.Workers // it waits for its turn
	}
	m.workers = max(c.Workers, next)
	m.modest = !m.hungry && m.workers <= c.Min
	return next, m
}
