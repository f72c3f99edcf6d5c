package supervisor

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
)

// The test stops where protoactor has registered a new actor's name, and has not yet set up its mailbox.
func TestARequestIsNotSentToASupervisorThatIsStillSpawning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewSystem(nil)
		defer s.Close()
		box := &mailbox{Mailbox: actor.Unbounded()(), system: s.actors, inc: &incarnation{name: "pool#1.1"}}
		s.actors.ProcessRegistry.Add(actor.NewActorProcess(box), box.inc.name)
		sup := new(node)
		sup.box.Store(box)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if begun, err := s.ask(ctx, sup, nil); begun || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, %v, want a request that has not begun", begun, err)
		}
	})
}
