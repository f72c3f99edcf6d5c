package supervisor

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

var errGoexit = errors.New("runtime.Goexit ended the goroutine")

// PanicError is the error for a panic. Its text is a single line. The stack is a separate field so
// that it can be logged as its own attribute.
type PanicError struct {
	Value any    // the value that was passed to panic
	Stack []byte // must not be modified
}

// Error returns "panic: " followed by the first line of the value.
func (e *PanicError) Error() string { return "panic: " + firstLine(fmt.Sprint(e.Value)) }

// Unwrap returns the panic value if it is an error, and nil otherwise.
func (e *PanicError) Unwrap() error {
	err, _ := e.Value.(error)
	return err
}

// ExhaustedError means that a supervisor gave up, usually because its children needed more than
// Intensity restarts within Period.
type ExhaustedError struct {
	Supervisor string // id of the supervisor
	Intensity  int
	Period     time.Duration
	Last       Exit // the exit that exceeded the limit, or whose error wraps a *FatalError
	Toppled    bool // Last is the exit of a child supervisor with EscalateAtOnce, or of the embedded broker
}

// Error returns a single line.
func (e *ExhaustedError) Error() string {
	s := fmt.Sprintf("supervisor: %s gave up: more than %d restarts in %v; last %s", e.Supervisor, e.Intensity, e.Period, e.Last.ID)
	switch {
	case e.Toppled:
		s = fmt.Sprintf("supervisor: %s gave up because of its child %s", e.Supervisor, e.Last.ID)
	case fatal(e.Last.Err):
		s = fmt.Sprintf("supervisor: %s gave up, as a restart would not help: %s", e.Supervisor, e.Last.ID)
	}
	if e.Last.Err == nil {
		return s + " " + e.Last.Reason.String()
	}
	return s + ": " + e.Last.Err.Error()
}

// Unwrap returns the error of the last exit. If that child was itself a supervisor that gave up, this
// is its ExhaustedError.
func (e *ExhaustedError) Unwrap() error { return e.Last.Err }

// AbandonedError means that Run has returned while services are still running, because they did not
// stop within their shutdown time. They may still use the resources that they were given.
type AbandonedError struct {
	Services []string // their ids, in start order
}

// Error returns a single line that names the services.
func (e *AbandonedError) Error() string {
	return "supervisor: these services did not stop within their shutdown time and are still running: " + strings.Join(e.Services, ", ")
}

// FatalError means that a child failed for a reason that a restart cannot fix, such as a
// configuration error. See Fatal.
type FatalError struct{ Err error }

// Fatal wraps a child's exit error to prevent a restart. The child's supervisor gives up immediately,
// as if its restart limit had been exceeded, and is then parked or fails according to
// Spec.OnExhausted. The next supervisor up treats that as an ordinary failure. Fatal has no effect on
// a child that would not be restarted anyway, because it is temporary or an operator has stopped it.
func Fatal(err error) error { return &FatalError{err} }

// Error returns the text of Err.
func (e *FatalError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *FatalError) Unwrap() error { return e.Err }

// fatal reports whether err wraps a FatalError. One inside an ExhaustedError does not count, because
// a supervisor further down has already given up for it.
func fatal(err error) bool {
	if _, below := errors.AsType[*ExhaustedError](err); below {
		return false
	}
	_, found := errors.AsType[*FatalError](err)
	return found
}

// caught converts the result of recover to an error. Call it inside the deferred function, so that
// the stack is still that of the panic. A nil value means runtime.Goexit, so call it only if the
// function did not return normally.
func caught(value any) error {
	if value == nil {
		return errGoexit
	}
	return &PanicError{Value: value, Stack: callers(nil).text}
}

// caught is like the function caught, but reuses the text of the node's previous stack trace if the
// stack is the same. An actor that keeps crashing usually does so in the same place, and formatting
// the trace takes a quarter of the time of a restart.
func (n *node) caught(value any) error {
	if value == nil {
		return errGoexit
	}
	t := callers(n.trace.Load())
	n.trace.Store(t)
	return &PanicError{Value: value, Stack: t.text}
}

// trace is a stack trace, as program counters and as text.
type trace struct {
	pcs  []uintptr
	text []byte // must not be modified
}

// hookFunc is the function at which stack traces are cut off, because the frames below it are the
// same for all actors.
const hookFunc = ".(*hook).InvokeUserMessage"

// callers returns the stack trace of its caller's caller, or last if that has the same frames. The
// format is that of runtime/debug.Stack without the argument values, which would take most of the
// time of a restart to format.
func callers(last *trace) *trace {
	var array [64]uintptr
	pcs := array[:runtime.Callers(3, array[:])]
	if last != nil && slices.Equal(last.pcs, pcs) {
		return last
	}
	frames := runtime.CallersFrames(pcs)
	b := make([]byte, 0, 2048)
	for more := true; more; {
		var f runtime.Frame
		if f, more = frames.Next(); f.PC != 0 {
			b = append(b, f.Function...)
			b = append(b, "(...)\n\t"...)
			b = append(b, f.File...)
			b = append(b, ':')
			b = strconv.AppendInt(b, int64(f.Line), 10)
			b = append(b, '\n')
		}
		more = more && !strings.HasSuffix(f.Function, hookFunc)
	}
	return &trace{slices.Clone(pcs), b}
}

func firstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return line
}
