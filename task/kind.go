package task

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// Error kinds that the runtime assigns. All other kinds come from handlers; see ErrorKind.
const (
	KindTimeout    = "timeout"     // the task reached its time limit, or a deadline inside it
	KindPanic      = "panic"       // the handler panicked
	KindWorkerLost = "worker_lost" // the process that ran it died
)

// maxKind bounds a kind in bytes: it travels in a message header.
const maxKind = 128

// WithKind wraps err and gives it a kind, which a pool's retry_on and discard_on can match. The
// message is unchanged. A nil err stays nil.
func WithKind(err error, kind string) error {
	if err == nil {
		return nil
	}
	return &kindError{kind: kind, err: err}
}

type kindError struct {
	kind string
	err  error
}

func (e *kindError) Error() string     { return e.err.Error() }
func (e *kindError) Unwrap() error     { return e.err }
func (e *kindError) ErrorKind() string { return e.kind }

// ErrorKind classifies an error for retry policies. It returns the first of these that applies:
//
//   - the result of the outermost ErrorKind() string method in the error's chain, which errors from
//     WithKind and from worker processes have
//   - "panic" for a panic, or "timeout" for a context's deadline
//   - the first type in the chain that is not just a wrapper from fmt or errors, as %T prints it
//     without the star, such as net.OpError
//   - "error"
//
// It returns "" for nil. It is a pure function.
func ErrorKind(err error) string {
	if err == nil {
		return ""
	}
	if e, ok := errors.AsType[interface {
		error
		ErrorKind() string
	}](err); ok && e.ErrorKind() != "" {
		return cleanKind(e.ErrorKind())
	}
	if _, ok := errors.AsType[*PanicError](err); ok {
		return KindPanic
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return KindTimeout
	}
	return cleanKind(typeKind(err))
}

// typeKind returns the name of the first type in err's chain that is not a generic wrapper.
func typeKind(err error) string {
	for err != nil {
		name := strings.TrimPrefix(fmt.Sprintf("%T", err), "*")
		if name != "task.outcomeError" && name != "task.kindError" &&
			!strings.HasPrefix(name, "fmt.") && !strings.HasPrefix(name, "errors.") {
			return name
		}
		switch e := err.(type) { //nolint:errorlint // it walks the chain itself
		case interface{ Unwrap() error }:
			err = e.Unwrap()
		case interface{ Unwrap() []error }:
			err = firstOf(e.Unwrap())
		default:
			err = nil
		}
	}
	return "error"
}

func firstOf(errs []error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// cleanKind reduces untrusted text to one short line, for use as an error kind.
func cleanKind(s string) string {
	s = strings.Join(strings.Fields(strings.ToValidUTF8(s, "")), " ")
	if len(s) > maxKind {
		s = strings.ToValidUTF8(s[:maxKind], "")
	}
	return s
}
