package process

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/internal/stop"
	"github.com/magne-actors/magne-actors/task"
)

// Exit statuses from sysexits.h that select an outcome other than an ordinary failure.
const (
	exitData      = 65 // EX_DATAERR: the message is invalid
	exitTemporary = 75 // EX_TEMPFAIL: try again later
	exitConfig    = 78 // EX_CONFIG: the worker is misconfigured
)

// stopCause is the reason why this program stopped a process. The zero value means that it did not.
type stopCause struct {
	why    string        // as in LostError
	after  time.Duration // the timeout that was reached, if any
	cause  error         // the cause of the context, if that ended
	reason stop.Reason   // what cause means for the task
}

var errSigtermToAll = errors.New("SIGTERM was sent to every process")

// cancelledBy returns the stopCause for a task whose context has ended.
func cancelledBy(ctx context.Context) stopCause {
	end := stopCause{why: "operator", cause: context.Cause(ctx), reason: stop.ReasonOf(ctx)}
	if reasonOf(ctx) == cancelTimeout {
		end.why = "timeout"
	}
	return end
}

// outcomeOf converts the exit of a process to the result of its task. The secrets in exit must
// already be redacted.
func outcomeOf(exit osproc.Exit, end stopCause) error {
	if end.why == "" && osproc.GotSigtermToAll(exit) {
		end = stopCause{why: WhyShutdown, cause: errSigtermToAll, reason: stop.Runtime}
	}
	switch {
	case exit.Signal != 0:
		return lost(exit, end)
	case exit.Code == 0:
		return end.reason.Outcome(nil)
	case exit.Code == exitTemporary:
		return task.Retry(taskError(exit, end), 0)
	case exit.Code == exitData, exit.Code == exitConfig:
		return task.Discard(taskError(exit, end))
	case end.cause != nil:
		return lost(exit, end) // many programs exit with an error status on SIGTERM, which does not mean that the task failed
	default:
		return taskError(exit, end)
	}
}

func lost(exit osproc.Exit, end stopCause) *LostError {
	e := &LostError{Why: end.why, Exit: exit, Err: end.cause}
	switch {
	case exit.Cause == osproc.OOMCgroup || exit.Cause == osproc.OOMHost:
		e.Why = "memory"
	case end.after > 0:
		e.Err = fmt.Errorf("the task ran longer than %v", end.after)
	case end.why == "":
		e.Why = "exit"
	}
	return e
}

// taskError builds the error for a failed task from the exit status and the last lines of output.
func taskError(exit osproc.Exit, end stopCause) *TaskError {
	output := osproc.ErrorOutput(exit.Tail)
	e := &TaskError{Kind: fmt.Sprintf("exit status %d", exit.Code), Traceback: lastLines(output, 20, 8<<10)}
	if end.after > 0 {
		e.Kind = fmt.Sprintf("TERM after %v, %s", end.after, e.Kind)
		e.Timeout = true
	}
	e.Message = lastLines([]osproc.Line{{Text: osproc.ErrorLine(output)}}, 1, 512)
	if e.Message == "" {
		e.Message = "nothing on stderr"
	}
	return e
}

// lastLines joins the last n lines, limited to about the given number of bytes.
func lastLines(tail []osproc.Line, n, bytes int) string {
	var last []string
	for i := len(tail) - 1; i >= 0 && len(last) < n && bytes > 0; i-- {
		text := strings.ToValidUTF8(strings.TrimRight(tail[i].Text, " \t\r"), "\uFFFD")
		text = clip.Text(text, bytes)
		bytes -= len(text)
		last = append([]string{text}, last...)
	}
	return strings.Join(last, "\n")
}
