package supervisor

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// This file has the calls with which an operator changes a running tree. Each blocks until it is done
// or its context ends. An operation that has begun continues even after the context has ended. Do not
// make these calls from Receive or from a callback in a Child, because that can deadlock. None of
// them counts as a restart.

// ErrNotFound means that no child has the given id.
var ErrNotFound = errors.New("no such child")

// ErrNotRunning means that the supervisor that would have to carry out the operation is not running.
var ErrNotRunning = errors.New("its supervisor is not running")

// Add appends a child to a supervisor, as the last in start order, and returns nil when the child is
// up. If the specification is invalid or the child fails before it is up, the child is not added and
// Add returns the reason. An added child is kept when its supervisor restarts. For a Dynamic
// supervisor, use Scale instead.
func (s *System) Add(ctx context.Context, supervisor string, child Child) error {
	err := s.add(ctx, supervisor, &child)
	return wrapOp("add "+child.ID, err)
}

func (s *System) add(ctx context.Context, supervisor string, child *Child) error {
	sup := s.find(supervisor)
	switch {
	case sup == nil:
		return fmt.Errorf("%s: %w", supervisor, ErrNotFound)
	case sup.spec.Supervisor == nil:
		return fmt.Errorf("%s is not a supervisor", supervisor)
	case sup.spec.Supervisor.Strategy == Dynamic:
		return fmt.Errorf("%s is dynamic: scale it instead of adding a child", supervisor)
	}
	n, err := sup.tree.addNode(sup, child, 0)
	if err != nil {
		return err
	}
	begun, err := s.ask(ctx, sup, func(req int) event { return evAdd{req, []*node{n}} })
	if !begun {
		sup.tree.drop(n)
	}
	return err
}

// Terminate stops a child as its supervisor would, and returns nil when the child has stopped or been
// abandoned. The child stays stopped until Restart is called or a sibling's failure restarts it. A
// child of a Dynamic supervisor is removed.
func (s *System) Terminate(ctx context.Context, id string) error {
	return s.askParent(ctx, "terminate", id, func(req, key int) event { return evTerminate{req: req, i: key} })
}

// Remove is like Terminate, but also removes the child and its subtree.
func (s *System) Remove(ctx context.Context, id string) error {
	return s.askParent(ctx, "remove", id, func(req, key int) event { return evTerminate{req, key, true} })
}

// Restart restarts a child and returns nil when it is up. If the child fails instead, Restart returns
// its error and the supervisor handles the failure as usual. A running child is stopped first, and
// the strategy restarts the same siblings as it would after a failure. A child that is stopped,
// failed, parked or in backoff is started immediately, without its siblings.
func (s *System) Restart(ctx context.Context, id string) error {
	return s.askParent(ctx, "restart", id, func(req, key int) event { return evRestart{req, key} })
}

// Scale sets the number of children of a Dynamic supervisor. It returns nil when the new children are
// up, or when the surplus ones have been stopped and removed. New children get the lowest free
// numbers, and those with the highest numbers are removed first. If a new child fails to start, Scale
// returns the error, but the child stays and is restarted like any other. The size is kept when the
// supervisor restarts.
func (s *System) Scale(ctx context.Context, id string, size int) error {
	return wrapOp("scale "+id, s.scale(ctx, id, size))
}

func (s *System) scale(ctx context.Context, id string, size int) error {
	sup := s.find(id)
	switch {
	case sup == nil:
		return ErrNotFound
	case sup.spec.Template == nil:
		return errors.New("only a dynamic supervisor can be scaled")
	case size < 0:
		return fmt.Errorf("size of %d is negative", size)
	}
	_, err := s.ask(ctx, sup, func(req int) event { return scale{req, size} })
	return err
}

func wrapOp(what string, err error) error {
	if err != nil {
		return fmt.Errorf("supervisor: %s: %w", what, err)
	}
	return nil
}

// askParent sends a request about a child to that child's supervisor and waits for the reply.
func (s *System) askParent(ctx context.Context, what, id string, ev func(req, key int) event) error {
	n := s.find(id)
	if n == nil {
		return wrapOp(what+" "+id, ErrNotFound)
	}
	if n.parent == nil {
		return wrapOp(what+" "+id, errors.New("the root has no supervisor"))
	}
	_, err := s.ask(ctx, n.parent, func(req int) event { return onChild{req, n, ev} })
	return wrapOp(what+" "+id, err)
}

func (s *System) find(id string) *node {
	if root := s.root.Load(); root != nil {
		return root.tree.find(id)
	}
	return nil
}

// request is an operator's request to a supervisor.
type request struct {
	event func(req int) event
	taken atomic.Bool // set by the supervisor when it accepts the request, or by the caller when it gives up
	reply chan error  // receives exactly one reply from the supervisor
}

// Requests that the supervisor actor must translate before its state machine can handle them.
type (
	scale   struct{ req, size int }
	onChild struct {
		req  int
		node *node
		ev   func(req, key int) event
	}
)

func (scale) isEvent()   {}
func (onChild) isEvent() {}

// resendInterval is how often a request is sent until the supervisor accepts it. A new incarnation
// appears in its node shortly before it can receive messages, and nothing is sent in that gap.
// The supervisor ignores duplicates.
const resendInterval = 20 * time.Millisecond

// ask sends a request to the supervisor at node sup and waits for the reply. begun reports whether
// the supervisor accepted the request.
func (s *System) ask(ctx context.Context, sup *node, ev func(req int) event) (begun bool, err error) {
	box := sup.box.Load()
	if box == nil {
		return false, ErrNotRunning
	}
	r := &request{event: ev, reply: make(chan error, 1)}
	again := time.NewTicker(resendInterval)
	defer again.Stop()
	for err == nil {
		if !r.taken.Load() && box.isOpen.Load() {
			s.Send(s.actors.NewLocalPID(box.inc.name), r)
		}
		select {
		case err = <-r.reply:
			return true, err
		case <-again.C:
			if sup.box.Load() != box && !r.taken.Load() {
				err = ErrNotRunning
			}
		case <-box.inc.gone:
			err = ErrNotRunning
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	if r.taken.CompareAndSwap(false, true) {
		return false, err
	}
	select {
	case err = <-r.reply: // the reply may have arrived at the last moment
	default:
	}
	return true, err
}
