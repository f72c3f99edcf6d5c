package process

import (
	"errors"
	"fmt"
	"sync"
)

// Turns makes the slots of a pool with Options.StopFirst stop their processes one at a time. The zero value is
// ready to use; see Slot.TakeTurns.
type Turns struct {
	mu          sync.Mutex         // Mutex: the actors of all slots use unavailable. It is never held while blocking.
	unavailable map[*Slot]struct{} // the running slots that take no tasks
}

var errNotItsTurn = errors.New("another worker of the pool takes no jobs at the moment")

// take returns nil if s may stop its process, and then counts s as unavailable. It returns errNotItsTurn if s must wait.
// Another error means that waiting would not help.
func (t *Turns) take(s *Slot) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var err error
	for other := range t.unavailable {
		switch {
		case other == s:
		case other.StartError() != nil:
			return fmt.Errorf("it was not stopped, because the new process of %s does not start: correct the program, then run `magne-actors worker restart`", other.id)
		default:
			err = errNotItsTurn
		}
	}
	if err == nil {
		t.add(s)
	}
	return err
}

// setUnavailable records whether s is running and takes no tasks. t may be nil.
func (t *Turns) setUnavailable(s *Slot, unavailable bool) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if unavailable {
		t.add(s)
		return
	}
	delete(t.unavailable, s)
}

func (t *Turns) add(s *Slot) {
	if t.unavailable == nil {
		t.unavailable = map[*Slot]struct{}{}
	}
	t.unavailable[s] = struct{}{}
}
