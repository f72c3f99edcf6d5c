package engine

import (
	"errors"
	"fmt"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/routing"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// ErrClosed is returned by Publish, and by declarations that cannot be completed, after Close.
var ErrClosed = errors.New("engine: closed")

// Error is an AMQP error. wire.HardError(Code) reports whether it closes the connection or only the
// channel. Every error that the engine returns for a client's request is an *Error, except ErrClosed.
type Error = routing.Error

func errorf(code uint16, format string, args ...any) error {
	return &Error{Code: code, Text: fmt.Sprintf(format, args...)}
}

// storeError converts an error from writing a topology change to the AMQP error for the client. The
// text begins with what.
func storeError(what string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, store.ErrFull):
		return errorf(wire.CodeResourceError, "%s: no space left on disk", what)
	case errors.Is(err, store.ErrMissing):
		return errorf(wire.CodeResourceError, "%s: the data directory was deleted or replaced", what)
	case errors.Is(err, store.ErrCannotOpen):
		return errorf(wire.CodeResourceError, "%s: the broker cannot open a file", what)
	case errors.Is(err, store.ErrTooBig):
		return errorf(wire.CodePreconditionFailed, "%s: arguments too big", what)
	case errors.Is(err, store.ErrClosed):
		return ErrClosed
	}
	return errorf(wire.CodeInternalError, "%s: %v", what, err)
}
