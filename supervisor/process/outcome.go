package process

import (
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/task"
)

// ErrNotStarted means that no worker has begun the task, so it can run elsewhere without using up an
// attempt.
var ErrNotStarted = errors.New("the task was not started")

// ErrTakenBack wraps ErrNotStarted. It is returned for a task that was waiting for a busy process
// when an earlier task turned out to be slow, the task expired, or its context ended.
var ErrTakenBack error = takenBackError{}

type takenBackError struct{}

func (takenBackError) Error() string {
	return "the task was taken back before it began"
}
func (takenBackError) Unwrap() error { return ErrNotStarted }

// PostponedError wraps ErrNotStarted. It is returned for a task that keeps failing in a process whose successor is
// not ready yet; see Slot.ReplaceFailing. The caller should not offer the job again before After has passed.
type PostponedError struct{ After time.Duration }

// Error returns a single line.
func (*PostponedError) Error() string {
	return "the job was not started, because its task keeps failing in a worker process that is being replaced"
}

// Unwrap returns ErrNotStarted.
func (*PostponedError) Unwrap() error { return ErrNotStarted }

// ErrCannotStart means that no process could be started for the task, for a reason unrelated to the
// task. The program, its interpreter, its directory or its user is missing, or the system is out of
// processes, descriptors or memory. It wraps ErrNotStarted. The caller should treat it as its own
// failure, because the next task would fail in the same way.
var ErrCannotStart error = cannotStartError{}

type cannotStartError struct{}

func (cannotStartError) Error() string { return "the program cannot be started" }
func (cannotStartError) Unwrap() error { return ErrNotStarted }

// SignalError names a signal, such as SIGUSR1. If the cause of a task's cancelled context wraps one, the
// worker gets the name in its cancel frame. No signal is sent.
type SignalError string

func (e SignalError) Error() string { return "signal " + string(e) }

// The causes in LostError.Why and Autopsy.Why.
const (
	WhyTimeout  = "timeout"  // the task reached Timeout.Hard or the deadline of its context
	WhyWatchdog = "watchdog" // the worker sent no frame for Options.Watchdog
	WhyHung     = "hung"     // the worker did not read its pipe, or did not reply to pings
	WhyProtocol = "protocol" // the worker violated the protocol
	WhyExit     = "exit"     // the worker exited by itself, or was killed by a signal from elsewhere
	WhyMemory   = "memory"   // the worker exceeded Recycle.MaxRSSHard, or the OOM killer killed it
	WhyOperator = "operator" // an operator killed the worker
	// The following causes are not the task's fault.
	WhyStart     = "start"     // the worker did not become ready
	WhyShutdown  = "shutdown"  // the worker did not finish its tasks in time when it was asked to stop
	WhyNeighbour = "neighbour" // the worker stopped responding, and another task had timed out or ignored a cancellation
)

// LostError means that a worker died or was killed while it was running the task. The task may have
// caused that; see Options.MaxLost.
type LostError struct {
	Why  string      // one of the Why constants
	Exit osproc.Exit // how the worker ended; Exit.Tail has its last lines of output
	Err  error       // details of the cause, such as the protocol error; may be nil
	// Company is how many other tasks the worker was running. Any of them may have been the cause.
	Company int
}

// Error returns a single line.
func (e *LostError) Error() string {
	if e.Why == WhyTimeout && e.Err != nil {
		return fmt.Sprintf("%v (its worker process: %v)", e.Err, e.Exit)
	}
	s := fmt.Sprintf("the worker was lost (%s): %v", e.Why, e.Exit)
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

// Unwrap returns Err.
func (e *LostError) Unwrap() error { return e.Err }

// ErrorKind returns timeout or worker_lost; see task.ErrorKind.
func (e *LostError) ErrorKind() string {
	if e.Why == WhyTimeout {
		return task.KindTimeout
	}
	return task.KindWorkerLost
}

// TaskError is the error that a worker reported for a failed attempt.
type TaskError struct {
	Kind      string // the error class in the worker, such as ValueError
	Message   string
	Traceback string // may be empty
	Bases     string // the names of the error's class and its base classes, separated by spaces; may be empty
	// Timeout reports that the task failed because it was cancelled for running too long: at
	// Timeout.Soft, at the deadline of its context, or by SIGTERM at Timeout.Hard.
	Timeout bool
}

// ErrorKind returns timeout if the task timed out, and Kind otherwise; see task.ErrorKind.
func (e *TaskError) ErrorKind() string {
	if e.Timeout {
		return task.KindTimeout
	}
	return e.Kind
}

// Error returns the kind and the message.
func (e *TaskError) Error() string {
	if e.Kind == "" {
		return e.Message
	}
	return e.Kind + ": " + e.Message
}

// Autopsy is a crash report: what is known about the exit of a worker.
type Autopsy struct {
	Exit   osproc.Exit
	Why    string // cause, as in LostError; empty if the exit was requested
	Error  string
	Task   string        // id of the task that the worker was running, if any
	For    time.Duration // how long that task had been running
	Step   string        // the last startup step that the worker reported, if it died before its hello frame
	Reason string        // why it was replaced, if a task kept failing in it
	Wchan  string        // the kernel function in which the worker hung, if it did
}
