package guard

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
