package multiproc

import (
	"errors"
	"fmt"
	"sync"

	"github.com/magne-actors/magne-actors/internal/guard"
)

var errGoexit = errors.New("copies: runtime.Goexit ended a goroutine")

// beside runs work beside the caller. If it panics or calls runtime.Goexit, failed
// is called with an error.
func beside(work func(), failed func(error)) {
	// Goroutines: requests to copies, and what follows one; end with it, and are
	// waited for.
	go guard.Call(work, func(value any) {
		err := errGoexit
		if value != nil {
			err = fmt.Errorf("copies: panic: %v", value)
		}
		failed(err)
	})
}

// each calls f for all members at once, and returns what they returned in the order
// of the members.
func each[T any](members []*member, f func(*member) (T, error)) []answer[T] {
	list := make([]answer[T], len(members))
	var all sync.WaitGroup
	all.Add(len(members))
	for i, m := range members {
		beside(func() {
			v, err := f(m)
			list[i] = answer[T]{m.number, v, err}
			all.Done()
		}, func(err error) {
			list[i] = answer[T]{number: m.number, err: err}
			all.Done()
		})
	}
	all.Wait()
	return list
}

// answer is what one copy has said.
type answer[T any] struct {
	number int
	value  T
	err    error
}
