package actors

import (
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

func panicBelow(depth int) {
	if depth == 0 {
		func() { panic("boom") }()
		return
	}
	panicBelow(depth - 1)
}

func TestTracebackOfAPanicBeginsWhereItHappened(t *testing.T) {
	var stack []byte
	func() {
		defer func() {
			_ = recover()
			stack = debug.Stack()
		}()
		panicBelow(90)
	}()
	for name, err := range map[string]error{
		"in the instance":         &task.PanicError{Stack: stack},
		"wrapped by a middleware": fmt.Errorf("wrapped: %w", &task.PanicError{Stack: stack}),
		"in a worker process":     &process.TaskError{Kind: task.KindPanic, Traceback: string(stack)},
	} {
		got := tracebackOf(err)
		first, _, _ := strings.Cut(got, "\n")
		if !strings.Contains(first, "panicBelow.func1") || len(got) != maxTracebackHeader {
			t.Errorf("%s: got %d bytes that begin with %q, want %d that begin with the innermost call", name, len(got), first, maxTracebackHeader)
		}
	}
	if got := tracebackOf(&process.TaskError{Kind: "KeyError", Traceback: strings.Repeat("a", 9000) + "end"}); !strings.HasSuffix(got, "end") {
		t.Errorf("another traceback: got %q, want its end", got)
	}
	if got := tracebackOf(errors.New("plain")); got != "" {
		t.Errorf("a plain error: got %q, want none", got)
	}
}
