package supervisor

import (
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
)

// incarnation is one run of a child, from its start to its exit. It is shared between the supervisor
// and the child's hook.
type incarnation struct {
	node   *node
	gen    int
	key    int       // the child's key in its supervisor's state machine
	name   string    // the actor's name, made of the child's id and the generation
	notify func(any) // sends childUp, childEnding or childDown to the supervisor; never blocks

	starts bool // the actor is a Starter; set before the actor starts
	drains bool // the actor is a Drainer; set before the actor starts

	phase atomic.Int32  // incLive, incDown or incAbandoned
	asked atomic.Bool   // the supervisor has asked it to stop
	gone  chan struct{} // only for a supervisor: closed when it has exited or been abandoned
}

const (
	incLive int32 = iota
	incDown
	incAbandoned
)

// end moves a live incarnation to the given phase, and reports whether it was still live.
func (inc *incarnation) end(phase int32) bool {
	if !inc.phase.CompareAndSwap(incLive, phase) {
		return false
	}
	if inc.gone != nil {
		close(inc.gone)
	}
	return true
}

// abandon marks the incarnation as abandoned, and reports whether it was still live.
func (inc *incarnation) abandon() bool {
	if !inc.end(incAbandoned) {
		return false
	}
	inc.node.abandoned.Add(1)
	return true
}

// Messages that a hook sends to the supervisor of its actor.
type (
	childUp     struct{ inc *incarnation }
	childEnding struct {
		inc  *incarnation
		exit Exit
	}
	childDown struct {
		inc  *incarnation
		exit Exit
	}
)

// mailbox wraps protoactor's unbounded mailbox and puts a hook between it and the actor. Supervised
// actors have no protoactor parent, because protoactor stops children concurrently and waits for them
// without a time limit. The hook observes the lifecycle events that a parent would see. The mailbox
// also holds the counters for snapshots, which only the hook writes.
type mailbox struct {
	actor.Mailbox
	system *actor.ActorSystem
	inc    *incarnation

	// isOpen is set once Started has been posted. protoactor registers the actor's name earlier, and a message
	// that is sent by that name in between would panic, or overtake Started.
	isOpen atomic.Bool

	before  int64        // messages handled by earlier incarnations
	handled atomic.Int64 // messages handled by this incarnation
	began   atomic.Int64 // when the current message entered Receive, in Unix nanoseconds; 0 if idle
}

// busySince reports whether the actor is handling a message, and since when.
func (b *mailbox) busySince() (since time.Time, busy bool) {
	ns := b.began.Load()
	return time.Unix(0, ns), ns != 0
}

// total returns how many messages all incarnations of the child have handled.
func (b *mailbox) total() int64 { return b.before + b.handled.Load() }

// RegisterHandlers is called once, when the actor is spawned.
func (b *mailbox) RegisterHandlers(inner actor.MessageInvoker, d actor.Dispatcher) {
	b.Mailbox.RegisterHandlers(&hook{inner: inner, system: b.system, inc: b.inc, box: b}, d)
}

// Start is called once, after Started has been posted.
func (b *mailbox) Start() {
	b.Mailbox.Start()
	b.isOpen.Store(true)
}

// hook intercepts every message on its way to the actor. However the actor exits, the hook sends
// exactly one childDown, after the actor has handled Stopping and Stopped. Its fields are accessed
// only on the mailbox's goroutine.
type hook struct {
	inner  actor.MessageInvoker
	system *actor.ActorSystem
	inc    *incarnation
	box    *mailbox
	exit   Exit

	dead    bool // the actor has failed, so queued messages are dropped
	drained bool // Drain was delivered
	ending  bool // Stop was delivered
	broken  bool // the actor failed in Stopping or Stopped, so protoactor did not finish stopping it
	down    bool // childDown was sent
}

// InvokeUserMessage delivers a message to the actor, and turns a panic or runtime.Goexit into a
// failure. It runs for every message and does not allocate.
func (h *hook) InvokeUserMessage(m any) {
	if h.dead {
		return
	}
	returned := false
	defer func() {
		if !returned {
			h.failed(h.inc.node.caught(recover()), m)
		}
	}()
	h.box.began.Store(time.Now().UnixNano())
	h.inner.InvokeUserMessage(m)
	returned = true
	h.box.began.Store(0)
	h.box.handled.Add(1)
}

// InvokeSystemMessage handles the lifecycle messages of the actor.
func (h *hook) InvokeSystemMessage(m any) {
	h.box.isOpen.Store(true) // the actor may run before Start is called
	switch m := m.(type) {
	case *actor.Started:
		h.pass(m)
		if !h.inc.starts {
			h.up()
		}
	case *ready:
		h.up()
	case *actor.Stop:
		if h.inc.drains {
			h.drain() // protoactor's Stop was called directly, but a Drainer must be drained first
			return
		}
		h.stop(Exit{})
	case *quit:
		h.stop(m.exit)
	case *Drain:
		h.drain()
	case *actor.Watch, *actor.Unwatch, *actor.Terminated:
		defer h.checkDown() // this may be the exit of the last protoactor child that the actor was waiting for
		h.pass(m)
	default: // a continuation; protoactor would deliver it even after the actor has stopped
		if !h.ending {
			h.pass(m)
		}
	}
}

func (h *hook) up() {
	if !h.ending {
		h.inc.notify(childUp{h.inc})
	}
}

// EscalateFailure is required by actor.MessageInvoker. It is never called, because the hook recovers
// from all panics itself.
func (h *hook) EscalateFailure(reason, m any) { h.failed(caught(reason), m) }

// pass delivers a system message to the actor, and turns a panic or runtime.Goexit into a failure.
func (h *hook) pass(m any) {
	returned := false
	defer func() {
		if !returned {
			h.failed(h.inc.node.caught(recover()), m)
		}
	}()
	h.inner.InvokeSystemMessage(m)
	returned = true
}

// drain sends Drain to a Drainer, at most once.
func (h *hook) drain() {
	if !h.drained && !h.ending {
		h.drained = true
		h.InvokeUserMessage(&Drain{})
	}
}

// stop stops the actor. Unless the supervisor asked for the stop, it is notified first, with exit as
// the reason.
func (h *hook) stop(exit Exit) {
	if h.ending {
		return
	}
	h.exit = exit
	if !h.inc.asked.Load() {
		h.inc.notify(childEnding{h.inc, exit})
	}
	h.finish()
}

// failed stops the actor after a panic or runtime.Goexit. It is called from a deferred function.
// After a Goexit, the goroutine ends when failed returns and the mailbox never runs again, so failed
// must complete the whole stop itself.
func (h *hook) failed(err error, m any) {
	h.box.began.Store(0)
	if h.ending {
		h.broken = true
		if h.exit.Err == nil {
			h.exit = Exit{Reason: Abnormal, Err: err, Message: actor.UnwrapEnvelopeMessage(m)}
		}
		return
	}
	h.dead = true
	h.stop(Exit{Reason: Abnormal, Err: err, Message: actor.UnwrapEnvelopeMessage(m)})
}

// finish makes the actor handle Stopping, and also Stopped unless it has protoactor children to wait
// for.
func (h *hook) finish() {
	h.ending = true
	defer h.checkDown() // deferred, because the actor may call Goexit while it handles Stopping
	h.pass(&actor.Stop{})
}

// checkDown sends childDown once protoactor has finished stopping the actor. It detects that from the
// process registry, from which protoactor removes an actor just before it delivers Stopped.
func (h *hook) checkDown() {
	if !h.ending || h.down {
		return
	}
	if _, found := h.system.ProcessRegistry.GetLocal(h.inc.name); found {
		if !h.broken {
			return
		}
		h.system.ProcessRegistry.Remove(h.system.NewLocalPID(h.inc.name))
	}
	h.down = true
	if h.exit.Err == nil && h.inc.asked.Load() {
		h.exit.Reason = Shutdown
	}
	if !h.inc.end(incDown) {
		h.inc.node.ended(h.inc.gen)
		return
	}
	h.inc.notify(childDown{h.inc, h.exit})
}
