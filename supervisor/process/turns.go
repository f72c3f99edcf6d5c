package process

import (
	"errors"
	"fmt"
	"sync"
)

// Turns makes the slots of a pool with Options.StopFirst stop their processes one at a time. The zero value is
// ready to use; see Slot.TakeTurns.
type Turns struct {
	mu     sync.Mutex         // Mutex: the actors of all slots use unable. It is never held while blocking.
	unable map[*Slot]struct{} // the running slots that take no tasks
}

var errNotItsTurn = errors.New("another worker of the pool takes no jobs at the moment")

// take returns nil if s may stop its process, and then counts s as unable. It returns errNotItsTurn if s must wait.
// Another error means that waiting would not help.
func (t *Turns) take(s *Slot) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var err error
	for other := range t.unable {
		switch {
		case other == s:
		case other.StartError() != nil:
			return fmt.Errorf("it was not stopped, because the new process of %s does not start: restart that worker first", other.id)
		default:
			err = errNotItsTurn
		}
	}
	if err == nil {
		t.add(s)
	}
	return err
}

// setUnable records whether s is running and takes no tasks. t may be nil.
func (t *Turns) setUnable(s *Slot, unable bool) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if unable {
		t.add(s)
		return
	}
	delete(t.unable, s)
}

func (t *Turns) add(s *Slot) {
	if t.unable == nil {
		t.unable = map[*Slot]struct{}{}
	}
	t.unable[s] = struct{}{}
}
