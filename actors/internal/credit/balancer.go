package credit

// Balancer tracks the fill and size of the workers' mailboxes, and picks the worker with the most
// free slots. A mailbox consists of slots for running tasks and an optional queue. If no worker has a
// free slot, the one with the shortest queue is picked. Ties are served round-robin. A Balancer is
// not safe for concurrent use.
//
// Workers are kept in one list per level, so that picking and releasing move a worker to a
// neighbouring list instead of scanning all workers. The level of a worker is its depth plus the
// number of slots by which it falls short of Balancer.slots.
type Balancer struct {
	slots   int // the most slots that any worker has
	workers []row
	levels  []list // the workers that can take a task, by level
	min     int    // no level below it has a worker
	load    int    // sum of all depths, including workers that are down
	limit   int    // see SetLimit
}

type row struct {
	depth        int
	slots, queue int
	up           bool
	prev, next   int // neighbours in the list of its level; -1 at its ends
}

// open reports whether the worker can take a task, and so is in a list.
func (r *row) open() bool { return r.up && r.depth < r.slots+r.queue }

type list struct{ head, tail int }

// NewBalancer returns a Balancer of n workers, all down, with slots slots each.
func NewBalancer(n, slots int) *Balancer {
	b := &Balancer{slots: slots}
	b.Grow(n)
	return b
}

// Grow extends the Balancer to at least n workers. New workers are down.
func (b *Balancer) Grow(n int) {
	for len(b.workers) < n {
		b.workers = append(b.workers, row{slots: b.slots})
	}
}

// Widen raises the most slots that a worker may have. It changes no worker's capacity.
func (b *Balancer) Widen(slots int) {
	for i := range b.workers {
		b.unlink(i)
	}
	b.slots = max(b.slots, slots)
	for i := range b.workers {
		b.link(i)
	}
}

// SetCapacity sets how many slots the worker has, at most as many as NewBalancer or Widen was given,
// and how many tasks may wait for them.
func (b *Balancer) SetCapacity(worker, slots, queue int) {
	b.unlink(worker)
	b.workers[worker].slots = min(slots, b.slots)
	b.workers[worker].queue = queue
	b.link(worker)
}

// SetLimit makes Acquire fail while the Load is at least limit. 0 means no limit.
func (b *Balancer) SetLimit(limit int) { b.limit = limit }

// Acquire takes a slot of a least loaded worker, or else a place in a queue that has fewer than
// maxQueued tasks. ok is false if there is neither.
func (b *Balancer) Acquire(maxQueued int) (worker int, ok bool) {
	if b.limit > 0 && b.load >= b.limit {
		return 0, false
	}
	for ; b.min < min(b.slots+maxQueued, len(b.levels)); b.min++ {
		if i := b.levels[b.min].head; i >= 0 {
			b.Take(i)
			return i, true
		}
	}
	return 0, false
}

// Take occupies a slot of the given worker, even if it is down.
func (b *Balancer) Take(worker int) {
	b.load++
	b.move(worker, b.workers[worker].depth+1)
}

// Release gives back a slot of the worker, which may be down by now.
func (b *Balancer) Release(worker int) {
	b.load--
	b.move(worker, b.workers[worker].depth-1)
}

// Up makes the worker eligible. Tasks that it got before it went down and that
// were not released still occupy its slots.
func (b *Balancer) Up(worker int) {
	if b.workers[worker].up {
		return
	}
	b.workers[worker].up = true
	b.link(worker)
}

// Down makes the worker ineligible.
func (b *Balancer) Down(worker int) {
	b.unlink(worker)
	b.workers[worker].up = false
}

// Depth returns the fill of the worker's mailbox: its running and queued tasks.
func (b *Balancer) Depth(worker int) int { return b.workers[worker].depth }

// Load returns the total fill of all mailboxes.
func (b *Balancer) Load() int { return b.load }

func (b *Balancer) move(i, depth int) {
	b.unlink(i)
	b.workers[i].depth = depth
	b.link(i)
}

func (b *Balancer) level(r *row) int { return r.depth + b.slots - r.slots }

// link puts a worker that can take a task at the end of its list.
func (b *Balancer) link(i int) {
	s := &b.workers[i]
	if !s.open() {
		return
	}
	level := b.level(s)
	for len(b.levels) <= level {
		b.levels = append(b.levels, list{-1, -1})
	}
	r := &b.levels[level]
	s.prev = r.tail
	s.next = -1
	if r.tail >= 0 {
		b.workers[r.tail].next = i
	} else {
		r.head = i
	}
	r.tail = i
	b.min = min(b.min, level)
}

func (b *Balancer) unlink(i int) {
	s := &b.workers[i]
	if !s.open() {
		return
	}
	r := &b.levels[b.level(s)]
	if s.prev >= 0 {
		b.workers[s.prev].next = s.next
	} else {
		r.head = s.next
	}
	if s.next >= 0 {
		b.workers[s.next].prev = s.prev
	} else {
		r.tail = s.prev
	}
}
