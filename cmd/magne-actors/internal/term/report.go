package term

import (
	"errors"
	"fmt"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/redact"
)

// Report prints an error and its advice to Stderr, and returns the exit status. An error can quote a
// job, a worker or a server, so its control characters are escaped.
func (e *Env) Report(err error) int {
	f, isStatus := errors.AsType[*exit.StatusError](err)
	code := exit.Status(err)
	if err == nil || isStatus && f.Err == nil {
		return code
	}
	if list, ok := errors.AsType[config.Errors](err); ok {
		for _, each := range list {
			fmt.Fprintln(e.Stderr, display.Lines(each.Error()))
		}
		err = errors.New(display.Count(len(list), "error") + " in the configuration")
	}
	fmt.Fprintf(e.Stderr, "magne-actors: %s\n", display.Lines(redact.Passwords(err.Error())))
	if isStatus && f.Hint != "" {
		fmt.Fprintf(e.Stderr, "  %s\n", display.Lines(redact.Passwords(f.Hint)))
	}
	return code
}
