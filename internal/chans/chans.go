package chans

import "time"

// IsClosed reports whether c has been closed. Nobody may send on c.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Notify sends on c unless c is full or nil.
func Notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// AwaitDone waits for the Done channel of a context that is about to end. It gives up after half a second, because a
// context that is detached from its parent does not end with it.
func AwaitDone(done <-chan struct{}) {
	if done == nil {
		return
	}
	select {
	case <-done:
	case <-time.After(500 * time.Millisecond):
	}
}
