package actors

import (
	"container/list"
	"slices"
)

// turns is where runs wait in a pool that does not simply begin them as they come. The highest
// priority goes first, and within a priority the keys take turns. It belongs to the router.
type turns struct {
	rounds []list.List // of *lane, for each priority; who is next stands in front
	lanes  map[laneID]*lane
}

// lane is the line of one key at one priority.
type lane struct {
	line
	laneID
	place *list.Element // in its round
}

type laneID struct {
	priority uint8
	key      string
}

// newTurns returns nil for a pool that needs none.
func newTurns(p *Pool) *turns {
	most := p.Queue.MaxPriority()
	if most == 0 && p.Fair == "" && p.Throttle == "" {
		return nil
	}
	return &turns{rounds: make([]list.List, int(most)+1), lanes: map[laneID]*lane{}}
}

// idOf names the lane of x. As in a queue, a priority above the highest counts as the highest.
func (t *turns) idOf(x *run) laneID {
	return laneID{min(x.message.Priority, uint8(len(t.rounds)-1)), x.whose}
}

// lineOf is where x waits.
func (t *turns) lineOf(x *run) *line {
	id := t.idOf(x)
	l := t.lanes[id]
	if l == nil {
		l = &lane{laneID: id}
		t.lanes[id] = l
		l.place = t.rounds[id.priority].PushBack(l)
	}
	return &l.line
}

// all yields the lanes in which runs wait, in the order of their turns.
func (t *turns) all(yield func(*lane) bool) {
	for priority := range slices.Backward(t.rounds) {
		round := &t.rounds[priority]
		for e := round.Front(); e != nil; {
			l := e.Value.(*lane)
			if e = e.Next(); l.n == 0 { // runs leave their line without a word to us
				round.Remove(l.place)
				delete(t.lanes, l.laneID)
			} else if !yield(l) {
				return
			}
		}
	}
}

// take returns the first run of l, which has had its turn with that.
func (t *turns) take(l *lane) *run {
	t.rounds[l.priority].MoveToBack(l.place)
	return l.pop()
}

// toDefer returns the lane whose last run is to be deferred first: the longest one of the lowest
// priority, or nil if nothing waits. outranked reports whether runs of a higher priority wait.
func (t *turns) toDefer() (longest *lane, outranked bool) {
	for l := range t.all {
		switch {
		case longest != nil && l.priority < longest.priority:
			longest, outranked = l, true
		case longest == nil || l.n > longest.n:
			longest = l
		}
	}
	return longest, outranked
}
