package mwp

import (
	"errors"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/task"
)

// The kinds of a response frame.
const (
	responseOK        = "ok"        // the body is the value; without one, a step's function must be called
	responseSuspended = "suspended" // the task should end, because its job has to wait
	responseTimeout   = "timeout"   // no signal has arrived in time
	responseRefused   = "refused"   // the task uses steps wrongly, and should fail permanently
	responseRetry     = "retry"     // steps are not available now, and the task should be retried
	responseFailed    = "failed"    // any other error, such as the cancellation of the task
)

// NewResponse returns the response to request n of a task, for the results of a [taskcontext.StepRunner].
func NewResponse(id, n uint64, value []byte, err error) *Frame {
	f := &Frame{Type: Response, ID: id, N: n, Kind: responseFailed}
	switch outcome := task.OutcomeOf(err).Kind; {
	case err == nil:
		f.Kind = responseOK
		f.Body = value
		return f
	case errors.Is(err, task.ErrSuspended):
		f.Kind = responseSuspended
	case errors.Is(err, task.ErrWaitTimeout):
		f.Kind = responseTimeout
	case outcome == task.KindDiscard:
		f.Kind = responseRefused
	case outcome == task.KindRetry:
		f.Kind = responseRetry
	}
	f.Message = clip.Text(err.Error(), 4<<10)
	return f
}

// StepResult is the inverse of [NewResponse].
func (f *Frame) StepResult() ([]byte, error) {
	err := errors.New(f.Message)
	switch f.Kind {
	case responseOK:
		if len(f.Body) == 0 {
			return nil, nil
		}
		return f.Body, nil
	case responseSuspended:
		err = task.ErrSuspended
	case responseTimeout:
		err = &timeoutError{f.Message}
	case responseRefused:
		err = task.StepError(err)
	case responseRetry:
		err = task.Retry(err, 0)
	}
	return nil, err
}

type timeoutError struct{ text string }

func (e *timeoutError) Error() string { return e.text }
func (e *timeoutError) Unwrap() error { return task.ErrWaitTimeout }
