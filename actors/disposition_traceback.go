package actors

import (
	"errors"
	"strings"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// tracebackOf returns as much of the traceback of err as fits into a header, or "" if err has none.
func tracebackOf(err error) string {
	if panicked, ok := errors.AsType[*task.PanicError](err); ok {
		return panicTraceback(string(panicked.Stack))
	}
	failed, ok := errors.AsType[*process.TaskError](err)
	switch {
	case !ok:
		return ""
	case failed.Kind == task.KindPanic:
		return panicTraceback(failed.Traceback)
	}
	return tail(failed.Traceback, maxTracebackHeader)
}

// panicTraceback shortens a Go stack. Go lists the innermost call first, so the start is kept, without the
// calls that have recovered from the panic.
func panicTraceback(stack string) string {
	const dots = "\n..."
	if _, rest, found := strings.Cut(stack, "\npanic("); found {
		_, rest, _ = strings.Cut(rest, "\n")  // the arguments of panic
		_, stack, _ = strings.Cut(rest, "\n") // its file and line
	}
	stack = strings.ToValidUTF8(stack, "")
	if len(stack) > maxTracebackHeader {
		return clip.Prefix(stack, maxTracebackHeader-len(dots)) + dots
	}
	return stack
}
