package process

import (
	"errors"
	"fmt"
	"slices"
	"sync"
)

// Turns tells the slots of a pool which of them take tasks. With Options.StopFirst, they then stop their processes
// one at a time. The zero value is ready to use; see Slot.TakeTurns.
type Turns struct {
	mu        sync.Mutex     // Mutex: the actors of all slots use available. It is never held while blocking.
	available map[*Slot]bool // for each running slot, whether it takes tasks
}

var errNotItsTurn = errors.New("another worker of the pool takes no jobs at the moment")

// take returns nil if s may stop its process, and then counts s as unavailable. It returns errNotItsTurn if s must wait.
// Another error means that waiting would not help.
func (t *Turns) take(s *Slot) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var err error
	for other, available := range t.available {
		switch {
		case other == s, available:
		case other.StartError() != nil:
			return fmt.Errorf("it was not stopped, because the new process of %s does not start: correct the program, then run `magne-actors worker restart`", other.id)
		default:
			err = errNotItsTurn
		}
	}
	if err == nil {
		t.available[s] = false
	}
	return err
}

// pause reports whether half of the slots take tasks without s, and then counts s as unavailable.
func (t *Turns) pause(s *Slot) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, available := t.count(s); 2*available < len(t.available) {
		return false
	}
	t.available[s] = false
	return true
}

// others returns how many slots other than s are running, and how many of those take tasks.
func (t *Turns) others(s *Slot) (running, available int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.count(s)
}

func (t *Turns) count(except *Slot) (running, available int) {
	for s, takesTasks := range t.available {
		if s == except {
			continue
		}
		running++
		if takesTasks {
			available++
		}
	}
	return running, available
}

// loading returns the processes that slots other than s are starting. It leaves out the slots that retry a failed
// start by themselves, so that the supervisor still counts the failures of at least one slot.
func (t *Turns) loading(s *Slot) (all []*child) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for other := range t.available {
		if c := other.current.Load(); other != s && c != nil && c.phase.Load() == childBooting && other.StartError() == nil {
			all = append(all, c)
		}
	}
	return all
}

// set records that s is running, and whether it takes tasks. t may be nil.
func (t *Turns) set(s *Slot, available bool) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.available == nil {
		t.available = map[*Slot]bool{}
	}
	t.available[s] = available
}

// remove records that s no longer runs. t may be nil.
func (t *Turns) remove(s *Slot) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.available, s)
}

// poolView answers the state machine's questions about the other slots of its pool.
type poolView interface {
	takeTurn() error // see Turns.take
	pause() bool     // see Turns.pause
	hasOthers() bool
	retriesStart() bool // see Slot.RetryStarts
}

// poolOf is the poolView of a slot. A slot without Turns never waits for another.
type poolOf struct{ *Slot }

func (p poolOf) takeTurn() error {
	if p.turns == nil {
		return nil
	}
	return p.turns.take(p.Slot)
}

func (p poolOf) pause() bool { return p.turns == nil || p.turns.pause(p.Slot) }

func (p poolOf) hasOthers() bool {
	if p.turns == nil {
		return true
	}
	running, _ := p.turns.others(p.Slot)
	return running > 0
}

func (p poolOf) retriesStart() bool {
	if p.turns == nil || p.mayRetry == nil {
		return false
	}
	// If the program is broken, all its processes fail after about the same time. One that outlasts two of this
	// slot's starts has probably got further, and parking the pool would stop it.
	earlier := p.wasLoading
	p.wasLoading = p.turns.loading(p.Slot)
	stillLoading := slices.ContainsFunc(p.wasLoading, func(c *child) bool { return slices.Contains(earlier, c) })
	_, available := p.turns.others(p.Slot)
	return p.mayRetry(available > 0 || stillLoading)
}
