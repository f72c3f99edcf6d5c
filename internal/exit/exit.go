package exit

import (
	"errors"
	"fmt"
)

// Exit statuses. Scripts rely on them.
const (
	CodeOK          = 0
	CodeError       = 1
	CodeUsage       = 2  // usage or configuration
	CodeUnreachable = 3  // no instance or no broker answers
	CodeTaskFailed  = 4  // of publish --wait: the task has ended without a result
	CodeNoAnswer    = 5  // of publish --wait: it was published, and may still run
	CodeGaveUp      = 70 // the root supervisor gave up
	CodeTemporary   = 75 // trying again may help

	// Of tree and status, which say how an instance is.
	CodeDegraded = 1
	CodeFailed   = 2
)

// StatusError is an error with the exit status that it means.
type StatusError struct {
	Status int
	Err    error  // nil: everything was said already
	Hint   string // what to do next
}

func (f *StatusError) Error() string {
	if f.Err == nil {
		return fmt.Sprintf("exit status %d", f.Status)
	}
	return f.Err.Error()
}

func (f *StatusError) Unwrap() error { return f.Err }

// Failed is err with the exit status it means and what to do next.
func Failed(status int, err error, hint string, args ...any) error {
	return &StatusError{Status: status, Err: err, Hint: fmt.Sprintf(hint, args...)}
}

// UsageError is a mistake in the command line or in the configuration.
func UsageError(err error, hint string, args ...any) error {
	return Failed(CodeUsage, err, hint, args...)
}

// Silent ends the program with a status, and says nothing more.
func Silent(status int) error { return &StatusError{Status: status} }

// Status is the exit status that err means.
func Status(err error) int {
	if err == nil {
		return CodeOK
	}
	if f, ok := errors.AsType[*StatusError](err); ok {
		return f.Status
	}
	return CodeError
}
