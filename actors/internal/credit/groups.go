package credit

import "sync"

// SizeGroups divides a maximum number of workers among the pools of a group. The zero value is ready to
// use, and the methods are safe for concurrent use.
type SizeGroups struct {
	mu     sync.Mutex       // Mutex: held only to read and update claims
	claims map[string]claim // by pool name
	slots  sync.Map         // *Slots by the name of the group
}

// Slots returns the Slots of a group.
func (g *SizeGroups) Slots(group string) *Slots {
	slots, found := g.slots.Load(group)
	if !found {
		slots, _ = g.slots.LoadOrStore(group, new(Slots))
	}
	return slots.(*Slots)
}

// Claim describes how many workers a pool has and wants.
type Claim struct {
	Group         string // name of the group
	Workers, Next int    // current number of workers, and the number that the pool wants
	Min, Max      int    // the pool's own minimum, and the group's maximum
	Idle, Waiting bool   // whether a worker is idle, and whether a job waits for a worker
	Finishing     int    // workers that the pool has given up, but whose jobs still count towards Max
	Busy          bool   // jobs occupy all slots of its workers
}

// claim is what SizeGroups remembers about a pool's last Claim.
type claim struct {
	group     string
	workers   int  // the larger of the old and the new number of workers
	wantsMore bool // the pool wants another worker
	giving    bool // the pool is giving up a worker
	atMinimum bool // the pool needs only its minimum, which does not count towards the group's maximum
}

// Settle returns how many workers a pool should have now. When the group is at its maximum, a pool
// that is idle or has more than its part gives up a worker. The waiting pool with the fewest workers
// gets it.
func (g *SizeGroups) Settle(pool string, c Claim) (next int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.claims == nil {
		g.claims = map[string]claim{}
	}
	next, g.claims[pool] = settle(g.claims, pool, c)
	return next
}

// Leave releases a pool's workers to the other pools of its group.
func (g *SizeGroups) Leave(pool string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.claims, pool)
}

// settle computes the pool's next size and its new claim. It has no side effects.
func settle(claims map[string]claim, pool string, c Claim) (int, claim) {
	stillWantsMore := claims[pool].wantsMore && c.Waiting
	m := claim{group: c.Group, workers: c.Workers, wantsMore: c.Next > c.Workers || stillWantsMore}
	hasSpare := c.Idle && !c.Waiting
	all := c.Workers
	first := true
	largest := true
	asked := false
	giving := false
	for other, o := range claims {
		if other == pool || o.group != c.Group || o.atMinimum {
			continue
		}
		all = all + o.workers
		giving = giving || o.giving
		largest = largest && o.workers <= c.Workers
		if o.wantsMore {
			first = first && o.workers >= c.Workers
			asked = asked || hasSpare || o.workers+1 < c.Workers
		}
	}
	full := all >= c.Max
	neededElsewhere := asked && full
	hasExcess := largest && all > c.Max
	shouldShrink := neededElsewhere || hasExcess
	mayGrow := first && !full
	next := c.Next
	switch {
	case shouldShrink && !giving && c.Workers > c.Min:
		m.giving = true
		next = c.Workers - 1
	case next > max(c.Workers, c.Min) && !mayGrow:
		next = c.Workers // it waits for its turn
	}
	m.workers = max(c.Workers+c.Finishing, next)
	before, known := claims[pool]
	keepsCounting := known && !before.atMinimum && c.Busy // or shrinking to Min would raise the total of running jobs
	m.atMinimum = !m.wantsMore && m.workers <= c.Min && !keepsCounting
	return next, m
}
