package multiproc

import (
	"errors"
	"strings"
	"sync"

	"github.com/magne-actors/magne-actors/internal/guard"
)

// each calls f for all replicas concurrently, and returns the results in the same order.
func each[T any](replicas []*replica, f func(*replica) (T, error)) []reply[T] {
	list := make([]reply[T], len(replicas))
	var all sync.WaitGroup
	all.Add(len(replicas))
	for i, m := range replicas {
		// Goroutines: each ends when f returns, and is awaited below.
		guard.Go(func() {
			v, err := f(m)
			list[i] = reply[T]{m.number, v, err}
			all.Done()
		}, func(err error) {
			text, _, _ := strings.Cut(err.Error(), "\n") // without the stack, because reports show the error
			list[i] = reply[T]{number: m.number, err: errors.New("replicas: " + text)}
			all.Done()
		})
	}
	all.Wait()
	return list
}

// reply is the result of a request to one replica.
type reply[T any] struct {
	number int
	value  T
	err    error
}
