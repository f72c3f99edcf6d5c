package guard_test

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/guard"
)

func ExampleCall() {
	answer := make(chan error, 1)
	go guard.Call(func() { panic("no such page") }, func(value any) { answer <- fmt.Errorf("it failed: %v", value) })
	fmt.Println(<-answer)
	// Output: it failed: no such page
}

func culprit() { panic("boom") }

func TestCall(t *testing.T) {
	for name, c := range map[string]struct {
		f    func()
		want string
	}{
		"return": {func() {}, "went on"},
		"panic":  {culprit, "failed with boom, went on"},
		"goexit": {runtime.Goexit, "failed with <nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			var said []string
			over := make(chan struct{})
			go func() {
				defer close(over)
				guard.Call(c.f, func(value any) {
					said = append(said, fmt.Sprintf("failed with %v", value))
					if value != nil && !strings.Contains(string(debug.Stack()), "culprit") {
						t.Errorf("got the stack %s, want that of the panic", debug.Stack())
					}
				})
				said = append(said, "went on")
			}()
			<-over
			if got := strings.Join(said, ", "); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestGoReportsAPanicWithItsStackAndAGoexit(t *testing.T) {
	for want, f := range map[string]func(){"panic: boom\n": culprit, "guard_test.culprit": culprit, "runtime.Goexit": runtime.Goexit} {
		failed := make(chan error)
		guard.Go(f, func(err error) { failed <- err })
		if err := <-failed; !strings.Contains(err.Error(), want) {
			t.Errorf("got %q, want it to contain %q", err, want)
		}
	}
}
