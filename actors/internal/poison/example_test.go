package poison_test

import (
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/poison"
)

// The suspect that had started last runs alone. Other jobs wait for a limited time, however long it runs.
func Example() {
	var s poison.Checks
	early, late, start := &poison.Check{Pool: "a", Started: 1}, &poison.Check{Pool: "b", Started: 2}, time.Unix(1, 0)
	s.Add(late, start)
	s.Add(early, start)
	for _, seconds := range []int{0, 1, 6} {
		now := start.Add(time.Duration(seconds) * time.Second)
		s.Advance(now, false)
		fmt.Printf("%d s: alone in %q, admitted %v %v\n", seconds, s.Alone(now), s.Admitted(late), s.Admitted(early))
	}
	// Output:
	// 0 s: alone in "b", admitted false false
	// 1 s: alone in "b", admitted true false
	// 6 s: alone in "", admitted true true
}
