package guard

import (
	"errors"
	"fmt"
	"runtime/debug"
)

var errGoexit = errors.New("runtime.Goexit ended the goroutine")

// Call calls f. If f panics or calls runtime.Goexit, Call calls failed on the same goroutine, with
// the panic value or with nil for Goexit. After a Goexit, the goroutine ends when failed returns.
// Inside failed, debug.Stack still shows the stack of the panic.
func Call(f func(), failed func(value any)) {
	returned := false
	defer func() {
		if !returned {
			failed(recover())
		}
	}()
	f()
	returned = true
}

// Go runs f on a new goroutine. If f panics or calls runtime.Goexit, that goroutine calls failed. The text of
// the error includes the stack of a panic.
func Go(f func(), failed func(error)) {
	// Goroutines: this one ends when f or failed returns.
	go Call(f, func(value any) {
		err := errGoexit
		if value != nil {
			err = fmt.Errorf("panic: %v\n%s", value, debug.Stack())
		}
		failed(err)
	})
}
