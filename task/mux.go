package task

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/magne-actors/magne-actors/internal/clip"
)

// ErrUnknown is wrapped by the error of Mux.Run when no handler is registered
// for the task. OutcomeOf sorts it as KindDiscard.
var ErrUnknown = errors.New("unknown task")

// Mux finds the handler of a task by its name. Register everything before the
// first Run; Has, Names and Run are then safe for concurrent use. The zero value
// is an empty Mux.
type Mux struct {
	handlers   map[string]Handler
	policies   map[string]Policy
	middleware []Middleware

	build sync.Once
	chain atomic.Pointer[Handler] // the middleware around dispatch; nil before the first Run
}

// NewMux returns an empty Mux.
func NewMux() *Mux { return &Mux{handlers: make(map[string]Handler)} }

// Handle registers the handler of the tasks that are called name, exactly as
// written. It panics on a mistake of the program: an empty name, a nil handler,
// a name that is registered already, or a call after the first Run.
func (x *Mux) Handle(name string, h Handler) {
	x.mustBeOpen("Handle")
	if name == "" {
		panic("task: Handle with an empty name")
	}
	if f, ok := h.(HandlerFunc); h == nil || ok && f == nil {
		panic(fmt.Sprintf("task: Handle(%q) with a nil handler", name))
	}
	if _, ok := x.handlers[name]; ok {
		panic(fmt.Sprintf("task: Handle(%q) twice", name))
	}
	if x.handlers == nil {
		x.handlers = make(map[string]Handler)
	}
	x.handlers[name] = h
	x.applyDurable(name)
}

// SetPolicy declares the policy of the task with that name. The pool that runs the Mux applies it,
// also if the Mux is in a worker process, and refuses to start if the policy is invalid or the task
// has no handler. SetPolicy panics when it is called after the first Run.
func (x *Mux) SetPolicy(name string, p Policy) {
	x.mustBeOpen("SetPolicy")
	if x.policies == nil {
		x.policies = make(map[string]Policy)
	}
	x.policies[name] = p
	x.applyDurable(name)
}

// Policies returns the declared policies by task name.
func (x *Mux) Policies() map[string]Policy { return maps.Clone(x.policies) }

// Use adds middleware around all handlers, also around those that were
// registered before; the first one is the outermost. Each middleware is called
// once, at the first Run, and its handler sees the tasks of every name, unknown
// ones too (as an error that wraps ErrUnknown). A panic of the task's handler
// reaches it as a *PanicError. Use panics on a nil middleware and when it is
// called after the first Run.
func (x *Mux) Use(mw ...Middleware) {
	x.mustBeOpen("Use")
	for _, m := range mw {
		if m == nil {
			panic("task: Use with a nil middleware")
		}
	}
	x.middleware = append(x.middleware, mw...)
}

// Has reports whether a handler is registered for the name.
func (x *Mux) Has(name string) bool {
	_, ok := x.handlers[name]
	return ok
}

// Names returns the registered names in alphabetical order.
func (x *Mux) Names() []string { return slices.Sorted(maps.Keys(x.handlers)) }

// Run runs the handler of m, with the middleware, in the calling goroutine and returns its error. A
// panic in the handler or a middleware becomes a *PanicError. After runtime.Goexit, Run does not
// return, and only the caller's deferred functions run.
func (x *Mux) Run(ctx context.Context, m *Message) (err error) {
	defer recoverTo(&err)
	return (*x.entry()).Handle(ctx, m)
}

// Prepare returns a Handler that does what Run does for m, and must be called once, with m. If the Mux has no
// middleware and the task's handler is from [Func], Prepare decodes the arguments. The result can then
// run on another goroutine, whose stack does not have to grow for the decoding.
//
// Unlike Run, Prepare and its result do not recover from every panic.
func (x *Mux) Prepare(m *Message) Handler {
	chain := *x.entry()
	h := x.handlers[m.Name]
	if h == nil || len(x.middleware) > 0 {
		return chain
	}
	if f, ok := h.(interface{ prepare(*Message) Handler }); ok {
		h = f.prepare(m)
	}
	return &watchedCall{handler: h}
}

// entry returns the middleware chain, and builds it on the first call. The chain is stored as a
// pointer so that later calls need one atomic load and no lock.
func (x *Mux) entry() *Handler {
	if h := x.chain.Load(); h != nil {
		return h
	}
	x.build.Do(func() {
		h := Handler(HandlerFunc(x.dispatch))
		for _, mw := range slices.Backward(x.middleware) {
			if h = mw(h); h == nil {
				panic("task: a middleware has returned a nil handler")
			}
		}
		x.chain.Store(&h)
	})
	if h := x.chain.Load(); h != nil {
		return h
	}
	// A middleware has panicked while the chain was built. That run has failed
	// with its panic; the later ones must not look like successes.
	panic("task: the middleware of this Mux could not be built")
}

// dispatch is the innermost handler. It recovers by itself so that middleware
// sees a panic as an error.
func (x *Mux) dispatch(ctx context.Context, m *Message) (err error) {
	h, ok := x.handlers[m.Name]
	if !ok {
		return fmt.Errorf("%w %q", ErrUnknown, clip.Text(m.Name, 64))
	}
	defer recoverTo(&err)
	return (&watchedCall{handler: h}).Handle(ctx, m)
}

func (x *Mux) mustBeOpen(method string) {
	if x.chain.Load() != nil {
		panic("task: " + method + " after the first Run")
	}
}

// recoverTo must be deferred directly, or recover sees nothing.
func recoverTo(err *error) {
	if v := recover(); v != nil {
		*err = &PanicError{Value: v, Stack: debug.Stack()}
	}
}

// PanicError is the error of a task whose handler or middleware panicked. It does not unwrap to the
// panic value, so that an error passed to panic is never mistaken for a Retry or Discard that the
// handler returned.
type PanicError struct {
	Value any    // what panic was called with
	Stack []byte // the panicking goroutine's stack, as formatted by debug.Stack
}

// Error returns one line of at most some hundred bytes, without the stack.
func (e *PanicError) Error() string {
	return "panic: " + clip.Text(strings.Join(strings.Fields(fmt.Sprint(e.Value)), " "), 256)
}
