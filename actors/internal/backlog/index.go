package backlog

import (
	"container/heap"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// Index holds what a pool knows about the partitions of its queue. Only one call of Reads, or one search for Found,
// may be in progress, and each must see the earlier releases.
type Index struct {
	partitions map[jobrecord.Partition]*partition
	groups     map[groupID]*group
	paused     byDue
	onHold     int // the paused partitions whose key is held
}

type groupID struct{ priority, limit string }

type group struct {
	ready []*partition // in the order of their turns
	held  int
	keys  int // its partitions that have leased jobs
}

// NewIndex returns an empty Index.
func NewIndex() *Index {
	return &Index{partitions: map[jobrecord.Partition]*partition{}, groups: map[groupID]*group{}}
}

// Empty reports whether no partition has jobs, leased or not.
func (x *Index) Empty() bool { return len(x.partitions) == 0 }

// AllOnHold reports whether no partition has jobs, except those that are paused because their key is held.
func (x *Index) AllOnHold() bool { return len(x.partitions) == x.onHold }

// HasJobs reports whether a new job of the partition would overtake jobs in the store.
func (x *Index) HasJobs(name jobrecord.Partition) bool {
	p := x.partitions[name]
	return p != nil && p.more
}

// IsPaused reports whether a partition, which must have jobs, waits for the end of a pause.
func (x *Index) IsPaused(name jobrecord.Partition) bool { return !x.partitions[name].due.IsZero() }

// OthersWait reports whether the group of a partition has used up its room, and has partitions that wait for it.
func (x *Index) OthersWait(name jobrecord.Partition, room int) bool {
	g := x.groupOf(name)
	return len(g.ready) > 0 && g.held >= room/2
}

func (x *Index) groupOf(name jobrecord.Partition) *group {
	var id groupID
	id.priority, id.limit = name.Group()
	if x.groups[id] == nil {
		x.groups[id] = new(group)
	}
	return x.groups[id]
}

func (x *Index) withJobs(name jobrecord.Partition) *partition {
	p := x.partitions[name]
	if p == nil {
		p = &partition{name: name, group: x.groupOf(name)}
		x.partitions[name] = p
	}
	p.more = true
	return p
}

// update gives p a turn if it needs one, or forgets it if it is empty.
func (x *Index) update(p *partition) {
	switch {
	case p.wantsJobs() && !p.queued:
		p.queued = true
		p.group.ready = append(p.group.ready, p)
	case !p.more && p.held == 0 && !p.reading:
		x.endPause(p)
		delete(x.partitions, p.name)
	}
}

// Adding notes that a job is about to be written. Added must follow, also after a failure.
func (x *Index) Adding(name jobrecord.Partition) {
	p := x.withJobs(name)
	p.adding++
	p.changed = true
}

// Added ends Adding.
func (x *Index) Added(name jobrecord.Partition) {
	p := x.partitions[name]
	p.adding--
	if p.pause > 0 && !p.alone && p.held == 0 { // other instances may have had all its jobs
		x.endPause(p)
	}
	x.update(p)
}

// Searching notes that a search for Found begins.
func (x *Index) Searching() {
	for _, p := range x.partitions {
		p.changed = p.adding > 0
	}
}

// Found takes the names of all partitions in the store. The others have been purged, or emptied by another instance.
func (x *Index) Found(names []jobrecord.Partition) {
	for _, p := range x.partitions {
		p.more = p.changed
	}
	for _, name := range names {
		x.withJobs(name)
	}
	for _, p := range x.partitions {
		x.update(p)
	}
}

// Reads returns what to read now, if each group may hold that many leases. maxKeys returns from how many
// partitions, given the hash of the group's limit. Read must follow for each.
func (x *Index) Reads(now time.Time, room int, maxKeys func(limit string) int) (reads []jobrecord.BacklogRead) {
	for len(x.paused) > 0 && !x.paused[0].due.After(now) {
		x.resume(x.paused[0])
	}
	for id, g := range x.groups {
		if len(g.ready) == 0 {
			continue
		}
		freeKeys := maxKeys(id.limit) - g.keys
		free := room - g.held
		share := max(room/(len(g.ready)+1), 1)
		for free > 0 && len(g.ready) > 0 {
			p := g.ready[0]
			if p.held == 0 && p.wantsJobs() {
				freeKeys--
			}
			if freeKeys < 0 {
				break
			}
			g.ready = g.ready[1:]
			p.queued = false
			if !p.wantsJobs() {
				continue
			}
			p.batch = p.nextBatch(now, min(share, free))
			p.readAt = now
			p.reading = true
			p.outdated = false
			p.changed = p.adding > 0
			free -= p.batch
			reads = append(reads, jobrecord.BacklogRead{Partition: p.name, Count: p.batch, Held: p.held})
		}
	}
	return reads
}

// Read takes the result of a read, and reports whether its jobs may start. Otherwise the caller must release
// their leases, without a call of Settled.
func (x *Index) Read(name jobrecord.Partition, jobs int, last bool, now time.Time) bool {
	p := x.partitions[name]
	p.reading = false
	defer x.update(p)
	if p.outdated {
		return false
	}
	p.hold(jobs)
	p.more = !last || p.changed
	if jobs == 0 && !last {
		x.Pause(name, Wait{Unique: p.alone}, now)
	}
	return true
}

// Leased notes that a job is being written with a lease, so that the pool has it without a read.
func (x *Index) Leased(name jobrecord.Partition) { x.withJobs(name).hold(1) }

// Started notes that a leased job has been given to a worker.
func (x *Index) Started(name jobrecord.Partition) {
	p := x.partitions[name]
	p.waiting--
	x.update(p)
}

// Settled notes that a lease has ended.
func (x *Index) Settled(name jobrecord.Partition, started bool) {
	p := x.partitions[name]
	p.held--
	p.group.held--
	if p.held == 0 {
		p.group.keys--
	}
	if !started {
		p.waiting--
	}
	x.update(p)
}

// Returned notes that a job is back at the head of its partition.
func (x *Index) Returned(name jobrecord.Partition) {
	p := x.withJobs(name)
	p.changed = true
	p.outdated = true
	x.update(p)
}

// Pause stops reading a partition for a while.
func (x *Index) Pause(name jobrecord.Partition, w Wait, now time.Time) {
	p := x.withJobs(name)
	x.endPause(p)
	p.outdated = true
	p.alone = w.Unique
	p.batch = 1
	p.quota = w.Hold == "" && w.Until.Sub(now) > time.Minute
	p.keyHold = w.Hold
	if w.Hold != "" {
		x.onHold++
	}
	if w.Until.IsZero() {
		p.pause = min(max(2*p.pause, shortestPause), longestPause)
		p.due = now.Add(p.pause)
	} else {
		p.pause = 0
		p.due = w.Until
	}
	heap.Push(&x.paused, p)
}

// Finished notes that a job of the partition has ended, which the next one may be waiting for. With skipped,
// it has ended without running, so the next ones probably need not wait for each other either.
func (x *Index) Finished(name jobrecord.Partition, skipped bool) {
	p := x.partitions[name]
	if p == nil {
		return
	}
	p.alone = p.alone && !skipped
	if p.pause > 0 {
		p.pause = 0
		x.endPause(p)
	}
	x.update(p)
}

// Resume ends the pause of a partition, if there is one.
func (x *Index) Resume(name jobrecord.Partition) {
	if p := x.partitions[name]; p != nil {
		x.resume(p)
	}
}

// ResumeAll ends all pauses, because a limit has changed.
func (x *Index) ResumeAll() {
	for len(x.paused) > 0 {
		x.resume(x.paused[0])
	}
}

// ResumeReleased ends the pauses of the partitions whose key is no longer held.
func (x *Index) ResumeReleased(isHeld func(jobrecord.HoldScope) bool) {
	for _, p := range slices.Clone(x.paused) {
		if p.keyHold != "" && !isHeld(p.keyHold) {
			x.resume(p)
		}
	}
}

func (x *Index) resume(p *partition) {
	x.endPause(p)
	x.update(p)
}

func (x *Index) endPause(p *partition) {
	if !p.due.IsZero() {
		heap.Remove(&x.paused, p.place)
		p.due = time.Time{}
	}
	if p.keyHold != "" {
		p.keyHold = ""
		x.onHold--
	}
}

// NextDue returns when the first pause ends, or the zero time.
func (x *Index) NextDue() time.Time {
	if len(x.paused) == 0 {
		return time.Time{}
	}
	return x.paused[0].due
}

// Exhausted describes the partitions of a limit that start no job for over a minute.
type Exhausted struct {
	Keys   int
	Refill time.Time // when the first of them can start one
}

// Exhausted looks at all paused partitions.
func (x *Index) Exhausted(limit string) (e Exhausted) {
	hash := jobrecord.LimitHash(limit)
	for _, p := range x.paused {
		if _, own := p.name.Group(); p.quota && own == hash {
			if e.Keys == 0 || p.due.Before(e.Refill) {
				e.Refill = p.due.UTC()
			}
			e.Keys++
		}
	}
	return e
}
